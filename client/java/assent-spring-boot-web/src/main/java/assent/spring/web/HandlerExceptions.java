package assent.spring.web;

import assent.client.internal.HandlerWatch;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import org.springframework.core.Ordered;
import org.springframework.web.servlet.HandlerExceptionResolver;
import org.springframework.web.servlet.ModelAndView;

/** Records the exception of a joined request or a call before an {@code @ExceptionHandler} turns it into a response. */
final class HandlerExceptions implements HandlerExceptionResolver, Ordered {
    /** The attribute of any request whose handler has thrown. */
    static final String THROWN = HandlerExceptions.class.getName();

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public ModelAndView resolveException(HttpServletRequest request, HttpServletResponse response, Object handler,
            Exception error) {
        request.setAttribute(THROWN, true);
        if (request.getAttribute(JoinedSynchronizations.ATTRIBUTE) instanceof JoinedSynchronizations synchronizations) {
            synchronizations.noteException(error);
        }
        HandlerWatch.CURRENT.get().noteException();
        return null;
    }
}
