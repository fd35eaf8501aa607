package assent.spring.web;

import assent.client.internal.HandlerWatch;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.springframework.core.MethodParameter;
import org.springframework.http.HttpStatus;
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
    /** As in DTM, these words override a status of 200, as the body or as its result. */
    private static final Pattern RESULT_WORD = Pattern.compile("(?:^|[Rr]esult\"?\\s*[=:])\\s*\"?(?:FAILURE|ONGOING)\\b");

    @Override
    public boolean supports(MethodParameter result, Class<? extends HttpMessageConverter<?>> converter) {
        return HandlerWatch.CURRENT.get() != HandlerWatch.NONE;
    }

    @Override
    public Object beforeBodyWrite(Object body, MethodParameter result, MediaType type,
            Class<? extends HttpMessageConverter<?>> converter, ServerHttpRequest request, ServerHttpResponse response) {
        boolean isKnown = body == null || body instanceof CharSequence || body instanceof Map || body instanceof Record;
        Matcher word = RESULT_WORD.matcher(isKnown ? String.valueOf(body) : "");
        if (word.find()) {
            if (word.group().endsWith("FAILURE")) {
                HandlerWatch.CURRENT.get().checkStatus(HttpStatus.CONFLICT.value(), false, true);
            }
            HandlerWatch.CURRENT.get().noteStatus(200); // the body agrees with the guard
        } else if (response instanceof ServletServerHttpResponse servlet) {
            ParticipantFilter.checkStatus(servlet.getServletResponse(), isKnown);
        }
        return body;
    }
}
