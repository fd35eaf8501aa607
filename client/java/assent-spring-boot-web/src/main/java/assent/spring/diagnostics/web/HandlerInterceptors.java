package assent.spring.diagnostics.web;

import assent.jta.diagnostics.TransactionFacts;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.util.Optional;
import org.springframework.core.Ordered;
import org.springframework.web.servlet.AsyncHandlerInterceptor;
import org.springframework.web.servlet.HandlerExceptionResolver;
import org.springframework.web.servlet.ModelAndView;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;

/**
 * Watches the handler of a participant's call or a joined request. It sees an exception before an {@code @ExceptionHandler}
 * does.
 */
record HandlerInterceptors(Handlers handlers) implements WebMvcConfigurer, AsyncHandlerInterceptor, HandlerExceptionResolver,
        Ordered {
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void addInterceptors(InterceptorRegistry registry) {
        registry.addInterceptor(this).order(LOWEST_PRECEDENCE);
    }

    @Override
    public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler) {
        noteHandler(request, true);
        handlers.beginRun(String.valueOf(request.getAttribute(JoinedChecks.PATTERN)), request::getHeader,
                request.getDispatcherType() == DispatcherType.FORWARD);
        return true;
    }

    private static void noteHandler(HttpServletRequest request, boolean begins) {
        if (request.getAttribute(JoinedChecks.FACTS) instanceof TransactionFacts facts
                && request.getDispatcherType() == DispatcherType.REQUEST) {
            facts.noteHandler(begins);
        }
    }

    @Override
    public ModelAndView resolveException(HttpServletRequest request, HttpServletResponse response, Object handler,
            Exception error) {
        request.setAttribute(JoinedChecks.THROWN, error);
        Optional.ofNullable(handlers.findRun()).ifPresent(Handlers.Run::noteException);
        return null;
    }

    @Override
    public void postHandle(HttpServletRequest request, HttpServletResponse response, Object handler, ModelAndView view) {
        if (view == null) { // otherwise the status is not known yet
            ParticipantFilter.checkStatus(handlers.findRun(), response, false);
        }
        handlers.endRun();
    }

    @Override
    public void afterCompletion(HttpServletRequest request, HttpServletResponse response, Object handler, Exception error) {
        if (error == null) { // an exception handler has responded, or the watch has ended
            ParticipantFilter.checkStatus(handlers.findRun(), response, false);
        }
        handlers.endRun();
        noteHandler(request, false);
    }
}
