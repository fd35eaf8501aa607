package assent.spring.diagnostics.web;

import assent.spring.diagnostics.GuardChecks;
import assent.spring.diagnostics.HandlerChecks;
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

    private final GuardChecks guards;

    ParticipantFilter(GuardChecks guards) {
        this.guards = guards;
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    static void checkStatus(HttpServletResponse response, boolean isBodyKnown) {
        if (HandlerChecks.find() != null && !response.isCommitted()) {
            response.setStatus(HandlerChecks.find().checkStatus(response.getStatus(), isBodyKnown));
        }
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        request.setAttribute(REACHED, true);
        HandlerChecks.begin(guards, null, request::getHeader, false);
        try {
            chain.doFilter(request, response);
            if (!request.isAsyncStarted()) {
                checkStatus(response, false);
            }
        } finally {
            HandlerChecks.end();
        }
    }
}
