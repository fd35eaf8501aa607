package assent.spring.web;

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.core.Ordered;
import org.springframework.util.ConcurrentLruCache;
import org.springframework.web.filter.OncePerRequestFilter;

/** Warns if a filter, such as a cache, responds to a participant's call with success. The cluster counts that call as done. */
final class InterceptedCalls extends OncePerRequestFilter implements Ordered {
    /** The attribute of a request that has passed all filters. */
    static final String HAS_PASSED = InterceptedCalls.class.getName();
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final int PATHS_MAX = 1000;

    /** Whether a call has reached the path's servlet. At other paths, a filter may be the participant or a proxy. */
    private final ConcurrentLruCache<String, AtomicBoolean> paths =
            new ConcurrentLruCache<>(PATHS_MAX, path -> new AtomicBoolean());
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
        AtomicBoolean hasServlet = paths.get(request.getRequestURI());
        if (request.getAttribute(HAS_PASSED) != null) {
            hasServlet.set(true);
        } else if (hasServlet.get() && response.getStatus() / 100 == 2 && response.getStatus() != 202
                && !request.isAsyncStarted() && !hasWarned.getAndSet(true)) {
            LOG.log(Level.WARNING, "This may be a mistake: {0}", "a filter reports success for a call that has reached neither "
                    + "its handler nor the guard, so its work counts as done. Let requests with Assent-Op pass caches and "
                    + "duplicate filters, or respond with an error");
        }
    }
}
