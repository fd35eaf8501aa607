package assent.spring.web;

import org.springframework.http.HttpStatusCode;
import org.springframework.http.ProblemDetail;
import org.springframework.http.ResponseEntity;
import org.springframework.web.ErrorResponse;

/** Not part of the API. Recognizes the results of handlers that Spring turns into an error. Needs spring-web. */
public final class ErrorResponses {
    private ErrorResponses() {
    }

    public static boolean isError(Object result) {
        return result instanceof ResponseEntity<?> entity && !entity.getStatusCode().is2xxSuccessful()
                || result instanceof HttpStatusCode status && !status.is2xxSuccessful()
                || result instanceof ErrorResponse || result instanceof ProblemDetail;
    }
}
