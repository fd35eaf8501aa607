package assent.spring.web;

import assent.client.internal.CallThreads;
import assent.jta.AssentPropagation;
import jakarta.servlet.ServletRequestEvent;
import jakarta.servlet.ServletRequestListener;
import jakarta.servlet.http.HttpServletRequest;
import org.springframework.core.Ordered;

/** Marks the thread before any filter runs, so that the writes of listeners and filters around {@link JoinFilter} count. */
final class JoinListener implements ServletRequestListener, Ordered {
    /** A request's attribute with a {@link Runnable} for its end. */
    static final String AT_END = JoinListener.class.getName();

    /** The first listener is the last to see the request's end. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void requestInitialized(ServletRequestEvent event) {
        CallThreads.setOutsideJoin(event.getServletRequest() instanceof HttpServletRequest request
                && request.getHeader(AssentPropagation.TRANSACTION_HEADER) != null);
    }

    @Override
    public void requestDestroyed(ServletRequestEvent event) {
        CallThreads.setOutsideJoin(false);
        if (event.getServletRequest().getAttribute(AT_END) instanceof Runnable task) {
            task.run();
        }
    }
}
