package assent.spring.web;

import assent.client.Guard;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import org.springframework.core.Ordered;
import org.springframework.web.servlet.HandlerExceptionResolver;
import org.springframework.web.servlet.ModelAndView;

/** Responds with 409 to a refusal that has left the handler of a call, as {@code Guard.handle} does to that of its effect. */
final class UncaughtRefusals implements HandlerExceptionResolver, Ordered {
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public ModelAndView resolveException(HttpServletRequest request, HttpServletResponse response, Object handler,
            Exception error) {
        if (!(error instanceof Guard.Refusal) || request.getHeader("Assent-Op") == null || response.isCommitted()) {
            return null;
        }
        response.setStatus(HttpServletResponse.SC_CONFLICT);
        return new ModelAndView();
    }
}
