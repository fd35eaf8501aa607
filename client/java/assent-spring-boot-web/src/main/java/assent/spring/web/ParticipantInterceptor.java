package assent.spring.web;

import assent.client.internal.HandlerWatch;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.core.Ordered;
import org.springframework.web.method.HandlerMethod;
import org.springframework.web.servlet.AsyncHandlerInterceptor;
import org.springframework.web.servlet.HandlerExecutionChain;
import org.springframework.web.servlet.HandlerMapping;
import org.springframework.web.servlet.ModelAndView;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;
import org.springframework.web.servlet.mvc.method.annotation.RequestMappingHandlerMapping;
import org.springframework.web.util.ServletRequestPathUtils;

/** Watches the handler of a participant's call. Filters and other interceptors, such as a session's, may write freely. */
final class ParticipantInterceptor implements WebMvcConfigurer, AsyncHandlerInterceptor {
    private final ParticipantFilter filter;
    private final ObjectProvider<RequestMappingHandlerMapping> mappings;

    ParticipantInterceptor(ParticipantFilter filter, InterceptedCalls intercepted,
            ObjectProvider<RequestMappingHandlerMapping> mappings) {
        this.filter = filter;
        this.mappings = mappings;
        intercepted.hasGuardedHandler = this::hasGuardedHandler;
    }

    /** An application that configures Spring MVC by itself may lack this interceptor. */
    private boolean hasGuardedHandler(HttpServletRequest request) {
        return mappings.stream().anyMatch(mapping -> {
            try {
                ServletRequestPathUtils.parseAndCache(request);
                HandlerExecutionChain chain = mapping.getHandler(request);
                return chain != null && chain.getInterceptorList().contains(this) && callsGuard(chain.getHandler());
            } catch (Exception e) { // no handler accepts the request
                return false;
            }
        });
    }

    private static boolean callsGuard(Object handler) {
        return handler instanceof HandlerMethod method && GuardCalls.existIn(method.getMethod());
    }

    @Override
    public void addInterceptors(InterceptorRegistry registry) {
        registry.addInterceptor(this).order(Ordered.LOWEST_PRECEDENCE);
    }

    @Override
    public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler) {
        request.setAttribute(InterceptedCalls.DEPTH, InterceptedCalls.HANDLER);
        int status = request.getDispatcherType() == DispatcherType.FORWARD ? HandlerWatch.CURRENT.get().getStatus() : 200;
        filter.watchCall(request, String.valueOf(request.getAttribute(HandlerMapping.BEST_MATCHING_PATTERN_ATTRIBUTE)));
        HandlerWatch.CURRENT.get().noteCode(() -> callsGuard(handler));
        if (status != 200) {
            HandlerWatch.CURRENT.get().noteStatus(status);
        }
        return true;
    }

    @Override
    public void postHandle(HttpServletRequest request, HttpServletResponse response, Object handler, ModelAndView view) {
        if (view == null) { // otherwise the status is not known yet
            ParticipantFilter.checkStatus(response);
        }
        HandlerWatch.CURRENT.remove();
    }

    @Override
    public void afterCompletion(HttpServletRequest request, HttpServletResponse response, Object handler, Exception error) {
        if (error == null) { // an exception handler has responded, or the watch has ended
            ParticipantFilter.checkStatus(response);
        }
        HandlerWatch.CURRENT.remove();
    }
}
