package assent.spring.web;

import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import org.springframework.core.Ordered;
import org.springframework.web.servlet.HandlerInterceptor;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;

/**
 * Flushes a joined request as soon as its handler has ended. By the time of the vote in {@link JoinFilter}, other
 * interceptors and filters have closed the entity manager of {@code spring.jpa.open-in-view} and cleared the user.
 */
final class JoinedFlushInterceptor implements WebMvcConfigurer, HandlerInterceptor {
    @Override
    public void addInterceptors(InterceptorRegistry registry) {
        registry.addInterceptor(this).order(Ordered.LOWEST_PRECEDENCE);
    }

    @Override
    public void afterCompletion(HttpServletRequest request, HttpServletResponse response, Object handler, Exception error) {
        if (request.getAttribute(JoinedSynchronizations.ATTRIBUTE) instanceof JoinedSynchronizations synchronizations
                && request.getDispatcherType() == DispatcherType.REQUEST) {
            if (error == null && JoinedResponse.isSuccess(response.getStatus())) {
                synchronizations.flush();
            }
            synchronizations.leaveHandler();
        }
    }
}
