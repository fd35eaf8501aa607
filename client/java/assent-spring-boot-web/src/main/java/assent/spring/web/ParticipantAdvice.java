package assent.spring.web;

import assent.client.internal.HandlerWatch;
import org.springframework.core.MethodParameter;
import org.springframework.http.MediaType;
import org.springframework.http.converter.HttpMessageConverter;
import org.springframework.http.server.ServerHttpRequest;
import org.springframework.http.server.ServerHttpResponse;
import org.springframework.http.server.ServletServerHttpResponse;
import org.springframework.web.bind.annotation.ControllerAdvice;
import org.springframework.web.servlet.mvc.method.annotation.ResponseBodyAdvice;

/** Checks a participant's status before its body, after which it cannot change. An exception handler passes here too. */
@ControllerAdvice
final class ParticipantAdvice implements ResponseBodyAdvice<Object> {
    @Override
    public boolean supports(MethodParameter result, Class<? extends HttpMessageConverter<?>> converter) {
        return HandlerWatch.CURRENT.get() != HandlerWatch.NONE;
    }

    @Override
    public Object beforeBodyWrite(Object body, MethodParameter result, MediaType type,
            Class<? extends HttpMessageConverter<?>> converter, ServerHttpRequest request, ServerHttpResponse response) {
        if (response instanceof ServletServerHttpResponse servlet) {
            ParticipantFilter.checkStatus(servlet.getServletResponse());
        }
        return body;
    }
}
