package assent.spring.internal.endpoint;

import assent.spring.internal.steps.StepRunner;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import org.springframework.core.Ordered;
import org.springframework.web.filter.ServerHttpObservationFilter;

/** Serves the cluster's callbacks. Their signature replaces the application's login, CSRF check and required paths. */
final class StepFilter implements Filter, Ordered {
    private final StepEndpoint endpoint;

    StepFilter(StepEndpoint endpoint) {
        this.endpoint = endpoint;
    }

    /** Before the filter that joins requests, and before Spring Security. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 5;
    }

    @Override
    public void doFilter(ServletRequest given, ServletResponse output, FilterChain chain) throws IOException, ServletException {
        HttpServletRequest request = (HttpServletRequest) given;
        String path = request.getRequestURI();
        String prefix = path.startsWith(endpoint.publicPath) ? endpoint.publicPath : request.getContextPath() + StepRunner.PATH;
        if (!path.startsWith(prefix)) {
            chain.doFilter(given, output);
            return;
        }
        ServerHttpObservationFilter.findObservationContext(request)
                .ifPresent(observation -> observation.setPathPattern(StepRunner.PATH + "{name}"));
        StepEndpoint.Response response = endpoint.handle(path.substring(prefix.length()),
                new StepEndpoint.Request(request.getMethod(), path, request::getHeader, request.getInputStream()));
        byte[] body = response.body().getBytes(StandardCharsets.UTF_8);
        ((HttpServletResponse) output).setStatus(response.status());
        response.listHeaders().forEach(((HttpServletResponse) output)::setHeader);
        output.setContentLength(body.length);
        output.getOutputStream().write(body);
    }
}
