package assent.spring.web;

import assent.client.internal.CallThreads;
import assent.client.internal.HandlerWatch;
import assent.client.internal.ResponseChecks;
import assent.client.internal.WorkerResults;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.core.Ordered;
import org.springframework.web.filter.OncePerRequestFilter;

/**
 * Watches the servlet that gets a participant's call, such as Jersey's. Other filters, such as a session's, may write freely. In
 * Spring MVC, {@link ParticipantInterceptor} replaces this watch with one that knows the route. The response of any request
 * is also compared with its {@link ResponseChecks}.
 */
final class ParticipantFilter extends OncePerRequestFilter implements Ordered {
    private final HandlerWatch.Factory watches;

    ParticipantFilter(ObjectProvider<HandlerWatch.Factory> watches) {
        this.watches = watches.getIfUnique(() -> (route, op) -> HandlerWatch.NONE);
        WorkerResults.enable();
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    /** {@code route} is null if it is unknown. */
    void watchCall(HttpServletRequest request, String route) {
        String op = request.getHeader("Assent-Op");
        if (op != null && !op.equals("query")) {
            HandlerWatch.CURRENT.set(watches.createWatch(route, op));
            HandlerWatch.CURRENT.get().noteHeaders(request::getHeader);
        }
    }

    static void checkStatus(HttpServletResponse response) {
        checkStatus(response, false);
    }

    static void checkStatus(HttpServletResponse response, boolean isBodyKnown) {
        int status = HandlerWatch.CURRENT.get().checkStatus(response.getStatus(), !response.isCommitted(), isBodyKnown);
        if (status != response.getStatus()) {
            response.setStatus(status);
        }
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        request.setAttribute(InterceptedCalls.DEPTH, InterceptedCalls.SERVLET);
        watchCall(request, null);
        int status = HttpServletResponse.SC_INTERNAL_SERVER_ERROR;
        ResponseChecks checks = ResponseChecks.watchThread();
        CallThreads.Request threads = new CallThreads.Request();
        try {
            chain.doFilter(request, response);
            status = response.getStatus();
            if (!request.isAsyncStarted()) {
                checkStatus(response);
            }
        } finally {
            threads.end();
            HandlerWatch.CURRENT.remove();
            checks.checkStatus(status, !request.isAsyncStarted());
        }
    }
}
