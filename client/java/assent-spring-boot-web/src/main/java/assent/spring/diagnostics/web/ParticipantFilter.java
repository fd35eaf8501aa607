package assent.spring.diagnostics.web;

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.core.Ordered;
import org.springframework.web.filter.OncePerRequestFilter;

/**
 * Watches the servlet that gets a participant's call, such as Jersey's. Other filters, such as a session's, may write freely. In
 * Spring MVC, {@link HandlerInterceptors} replaces this watch with one that knows the route.
 */
final class ParticipantFilter extends OncePerRequestFilter implements Ordered {
    /** The attribute of a request that has passed all filters. */
    static final String REACHED = ParticipantFilter.class.getName();

    private final Handlers handlers;

    ParticipantFilter(Handlers handlers) {
        this.handlers = handlers;
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    static void checkStatus(Handlers.Run run, HttpServletResponse response, boolean isBodyKnown) {
        if (run != null && !response.isCommitted()) {
            response.setStatus(run.checkStatus(response.getStatus(), isBodyKnown));
        }
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        request.setAttribute(REACHED, true);
        handlers.beginRun(null, request::getHeader, false);
        try {
            chain.doFilter(request, response);
            if (!request.isAsyncStarted()) {
                checkStatus(handlers.findRun(), response, false);
            }
        } finally {
            handlers.endRun();
        }
    }
}
