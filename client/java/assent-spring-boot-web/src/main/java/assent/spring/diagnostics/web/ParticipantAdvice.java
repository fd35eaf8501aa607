package assent.spring.diagnostics.web;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.springframework.core.MethodParameter;
import org.springframework.http.MediaType;
import org.springframework.http.converter.HttpMessageConverter;
import org.springframework.http.server.ServerHttpRequest;
import org.springframework.http.server.ServerHttpResponse;
import org.springframework.http.server.ServletServerHttpResponse;
import org.springframework.util.ReflectionUtils;
import org.springframework.web.bind.annotation.ControllerAdvice;
import org.springframework.web.servlet.mvc.method.annotation.ResponseBodyAdvice;

/** Checks a participant's status before its body, after which it cannot change. An exception handler passes here too. */
@ControllerAdvice
record ParticipantAdvice(Handlers handlers) implements ResponseBodyAdvice<Object> {
    /** As in DTM, these words override a status of 200, as the body or as its result. */
    private static final Pattern RESULT_WORD = Pattern.compile("(?:^|[Rr]esult\"?\\s*[=:])\\s*\"?(?:FAILURE|ONGOING)\\b");

    @Override
    public boolean supports(MethodParameter result, Class<? extends HttpMessageConverter<?>> converter) {
        return handlers.findRun() != null;
    }

    @Override
    public Object beforeBodyWrite(Object body, MethodParameter result, MediaType type,
            Class<? extends HttpMessageConverter<?>> converter, ServerHttpRequest request, ServerHttpResponse response) {
        boolean isKnown = body == null || body instanceof CharSequence || body instanceof Map || body instanceof Record;
        if (isKnown && hasResultWord(body)) {
            handlers.findRun().noteStatus(200); // the body agrees with the guard
        } else if (response instanceof ServletServerHttpResponse servlet) {
            ParticipantFilter.checkStatus(handlers.findRun(), servlet.getServletResponse(), isKnown);
        }
        return body;
    }

    /** It reads only the top level, because the text of a value, such as a cyclic entity, may be endless. */
    private static boolean hasResultWord(Object body) {
        List<Object> parts = new ArrayList<>(body instanceof Map<?, ?> map ? map.values() : Collections.singleton(body));
        if (body instanceof Record) {
            ReflectionUtils.doWithFields(body.getClass(), field -> parts.add(field.get(body)), Field::trySetAccessible);
        }
        return parts.stream().anyMatch(part -> (part instanceof CharSequence || part instanceof Enum)
                && RESULT_WORD.matcher(part.toString()).find());
    }
}
