package assent.spring.web;

import assent.client.internal.CallThreads;
import assent.jta.AssentPropagation;
import jakarta.servlet.ServletRequestEvent;
import jakarta.servlet.ServletRequestListener;
import jakarta.servlet.http.HttpServletRequest;

/** Marks the thread before any filter runs, so that the writes of filters which precede {@link JoinFilter} are noticed. */
final class JoinListener implements ServletRequestListener {
    /** A request's attribute with a {@link Runnable} for its end. */
    static final String AT_END = JoinListener.class.getName();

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
