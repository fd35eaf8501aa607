package assent.spring.steps;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.global.CallerQuery;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.Ordered;

/** Serves the cluster's callbacks. Their signature replaces the application's login, CSRF check and required paths. */
final class StepFilter implements Filter, Ordered {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final int BODY_BYTES_MAX = 4 << 20;
    private static final int ERROR_CHARACTERS_MAX = 1000;
    private static final String DONE = "{\"step\":\"done\"}";
    private static final String ABSENT = "{\"step\":\"absent\"}";

    private final StepRunner runner;
    private final StepCallbacks callbacks;
    /** The path of the callbacks as the cluster sends it, which a gateway may change. */
    private final String publicPath;
    /** A repetition would only occupy a connection while it waits for the guard row. */
    private final Set<String> running = ConcurrentHashMap.newKeySet();

    /** {@code work} is the value of {@code Assent-Work}, or null. */
    private record Response(int status, String body, String work) {
        Response(int status, String body) {
            this(status, body, null);
        }
    }

    StepFilter(StepRunner runner, StepCallbacks callbacks) {
        this.runner = runner;
        this.callbacks = callbacks;
        this.publicPath = runner.settings.path() + StepRunner.PATH;
    }

    /** Before the filter that joins requests, and before Spring Security. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 5;
    }

    @Override
    public void doFilter(ServletRequest given, ServletResponse output, FilterChain chain) throws IOException, ServletException {
        HttpServletRequest request = (HttpServletRequest) given;
        String path = request.getRequestURI();
        String prefix = path.startsWith(publicPath) ? publicPath : request.getContextPath() + StepRunner.PATH;
        if (!path.startsWith(prefix)) {
            chain.doFilter(given, output);
            return;
        }
        Response response = handle(request, path.substring(prefix.length()));
        byte[] body = response.body.getBytes(StandardCharsets.UTF_8);
        ((HttpServletResponse) output).setStatus(response.status);
        if (response.work != null) {
            ((HttpServletResponse) output).setHeader("Assent-Work", response.work);
        }
        output.setContentType(response.body.startsWith("{") ? "application/json" : "text/plain;charset=UTF-8");
        output.setContentLength(body.length);
        output.getOutputStream().write(body);
    }

    private Response handle(HttpServletRequest request, String name) throws IOException {
        if (name.equals(UrlProbe.NAME)) {
            return new Response(200, "{\"service\":\"" + UrlProbe.nameService(callbacks) + "\"}");
        }
        String branch = Objects.requireNonNullElse(request.getHeader("Assent-Branch"), "");
        byte[] body = request.getHeader("Assent-Signature") == null ? new byte[0]
                : request.getInputStream().readNBytes(BODY_BYTES_MAX);
        Stream<String> keys = callbacks.listNames(name).stream()
                .flatMap(each -> runner.transactions.deriveKeys(each, branch).stream());
        if (keys.noneMatch(key -> Stream
                .of(publicPath + name, request.getRequestURI()).anyMatch(target -> Guard.isSigned(
                        key.getBytes(StandardCharsets.US_ASCII), request.getMethod(), target, request::getHeader, body)))) {
            return new Response(401, "Assent-Signature is missing, wrong or expired. Check the clocks, and that "
                    + "assent.propagation.key still includes the key with which the step ran");
        }
        if (!running.add(branch)) {
            return new Response(425, "an earlier call of this branch is still running");
        }
        try {
            if (name.equals(CallerQuery.NAME)) {
                int status = runner.callerRows.answerQuery(Call.of(request::getHeader), runner.json.parse(body));
                return new Response(status, status == 200 ? DONE : status == 409 ? ABSENT : "its transaction is still running");
            }
            Call call = Call.of(request::getHeader);
            StepCallbacks.Outcome outcome = callbacks.run(name, call, runner.json.parse(body));
            String work = !call.op().equals("cancel") ? null : outcome.isUndone() ? "undone" : "none";
            return outcome.verdict().isSuccess() ? new Response(200, DONE, work)
                    : new Response(409, "the guard of the step " + name + " refuses the call: " + outcome.verdict());
        } catch (Throwable e) {
            LOG.log(Level.ERROR, "The " + request.getHeader("Assent-Op") + " of the step " + name + " has failed in transaction "
                    + request.getHeader("Assent-Xid") + ", and the cluster will repeat it", e);
            Throwable cause = NestedExceptionUtils.getMostSpecificCause(e);
            String text = cause == e || e instanceof IllegalArgumentException ? e.toString() : e + "; caused by " + cause;
            return new Response(500, text.substring(0, Math.min(text.length(), ERROR_CHARACTERS_MAX)));
        } finally {
            running.remove(branch);
        }
    }
}
