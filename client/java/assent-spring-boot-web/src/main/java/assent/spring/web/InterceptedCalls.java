package assent.spring.web;

import assent.client.internal.ResponseChecks;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import org.springframework.core.Ordered;
import org.springframework.util.ConcurrentLruCache;
import org.springframework.web.filter.OncePerRequestFilter;

/** Warns if a filter or interceptor responds to a participant's call with success. The cluster counts that call as done. */
final class InterceptedCalls extends OncePerRequestFilter implements Ordered {
    /** The attribute that says how far a request has come. */
    static final String DEPTH = InterceptedCalls.class.getName();
    static final int SERVLET = 1;
    static final int HANDLER = 2;
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final int PATHS_MAX = 1000;

    /** Only Spring MVC can say that before a call has reached the handler. */
    volatile Predicate<HttpServletRequest> hasGuardedHandler = request -> false;

    /** The largest depth of each path's calls, because a filter may itself be the participant or a proxy. */
    private final ConcurrentLruCache<String, AtomicInteger> paths =
            new ConcurrentLruCache<>(PATHS_MAX, path -> new AtomicInteger());
    private final AtomicBoolean hasWarned = new AtomicBoolean();

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    protected boolean shouldNotFilter(HttpServletRequest request) {
        return request.getHeader("Assent-Op") == null;
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        chain.doFilter(request, response);
        int depth = request.getAttribute(DEPTH) instanceof Integer reached ? reached : 0;
        boolean isIntercepted = paths.get(request.getRequestURI()).accumulateAndGet(depth, Math::max) > depth;
        boolean hasOtherServlet = depth == SERVLET && request.getAttribute(JoinFilter.PATTERN) == null;
        if (ResponseChecks.isDone(response.getStatus()) && !request.isAsyncStarted() && !hasWarned.get()
                && (isIntercepted || depth < HANDLER && !hasOtherServlet && hasGuardedHandler.test(request))
                && !hasWarned.getAndSet(true)) {
            LOG.log(Level.WARNING, "This may be a mistake: {0}", "a filter or interceptor reports success for a call that has "
                    + "reached neither its handler nor the guard, so its work counts as done. Let requests with Assent-Op pass "
                    + "caches and duplicate filters, or respond with an error");
        }
    }
}
