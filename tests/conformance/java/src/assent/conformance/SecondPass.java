package assent.conformance;

import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import java.io.IOException;
import org.springframework.beans.factory.annotation.Qualifier;

/** Lets the requests to {@code /work-twice} pass the library's filter again. */
class SecondPass implements Filter {
    private final Filter library;

    SecondPass(@Qualifier("assentJoinFilter") Filter library) {
        this.library = library;
    }

    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        if (((HttpServletRequest) request).getRequestURI().equals("/work-twice")) {
            library.doFilter(request, response, chain);
        } else {
            chain.doFilter(request, response);
        }
    }
}
