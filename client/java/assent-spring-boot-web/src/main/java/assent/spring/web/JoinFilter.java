package assent.spring.web;

import assent.client.propagation.HttpPropagation;
import assent.client.propagation.JoinException;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.core.Ordered;
import org.springframework.web.filter.OncePerRequestFilter;

/** Runs a request in the transaction of its caller. Other requests pass, unless their path requires one. */
final class JoinFilter extends OncePerRequestFilter implements Ordered {
    private static final System.Logger LOG = System.getLogger("assent.spring");
    private static final int REFUSAL_CHARACTERS_MAX = 500;

    /** Null if joining is off. The handler must not run then, because its work would commit by itself. */
    private final HttpPropagation propagation;
    /** Null if only the request's steps take part, so that Spring's transactions stay as they are. */
    private final SpringInternals.Hooks hooks;
    private final RequiredPaths required;
    private final AtomicBoolean hasRefused = new AtomicBoolean();

    JoinFilter(HttpPropagation propagation, RequiredPaths required) {
        this.propagation = propagation;
        this.hooks = propagation == null || !propagation.engine().isXa() ? null : SpringInternals.Hooks.resolve();
        this.required = required;
    }

    /** Before Spring Security, so that a request which is redirected to a login page has used up its header. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 10;
    }

    /** A request is joined once, also if it passes two such filters. */
    @Override
    protected String getAlreadyFilteredAttributeName() {
        return JoinFilter.class.getName() + ALREADY_FILTERED_SUFFIX;
    }

    @Override
    protected boolean shouldNotFilter(HttpServletRequest request) {
        return request.getHeader(HttpPropagation.TRANSACTION_HEADER) == null && !required.matches(request)
                && findProvenVote(request) == null;
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        String vote = findProvenVote(request);
        if (vote != null) {
            response.setHeader(HttpPropagation.VOTE_HEADER, vote);
            response.setHeader(HttpPropagation.RAN_STEP_HEADER, "true");
            chain.doFilter(request, response);
            return;
        }
        HttpPropagation.Joined joined = null;
        try {
            String header = request.getHeader(HttpPropagation.TRANSACTION_HEADER);
            if (header == null && request.getHeader("Assent-Op") != null) {
                throw new JoinException(400, "this path requires a transaction, but a participant's call has none: remove the "
                        + "path from assent.propagation.required", null);
            } else if (header == null) {
                if (!hasRefused.getAndSet(true)) {
                    LOG.log(Level.WARNING, "A request to {0} is refused with 400, because it has no transaction. If its sender "
                            + "ignores that, the sender commits alone", formatHeader(request.getRequestURI()));
                }
                throw new JoinException(400, "this path requires a transaction, but the request has no Assent-Transaction: send "
                        + "it from the transaction's thread, with a client that assent intercepts", null);
            }
            if (propagation == null) {
                throw new JoinException(403, "cannot join the transaction: assent.propagation.join is not enabled", null);
            }
            joined = propagation.join(request::getHeader, request.getMethod(), listTargets(request));
            JoinedResponse buffer = new JoinedResponse(request, response, joined);
            try {
                handle(joined, request, buffer, chain);
            } finally {
                joined.rollBack();
                setVote(joined, response);
            }
            buffer.send();
        } catch (JoinException e) {
            if (joined != null || e.getCause() != null) { // anybody could fill the log with the others
                LOG.log(Level.WARNING, "A request of another service has failed", e);
            }
            if (response.isCommitted()) { // through the unwrapped response
                return;
            }
            response.reset();
            setVote(joined, response);
            refuse(e, response);
        }
    }

    /** Null unless it follows the 303 of a request that has voted, and its client has dropped the header. */
    private String findProvenVote(HttpServletRequest request) {
        return propagation == null || request.getQueryString() == null || !request.getMethod().equals("GET")
                || request.getHeader(HttpPropagation.TRANSACTION_HEADER) != null || required.matches(request) ? null
                : propagation.findProvenVote(request.getQueryString());
    }

    private void handle(HttpPropagation.Joined joined, HttpServletRequest request, JoinedResponse response,
            FilterChain chain) throws ServletException, IOException, JoinException {
        try (JoinedSynchronizations synchronizations = hooks == null ? null : new JoinedSynchronizations(joined, hooks)) {
            request.setAttribute(JoinedSynchronizations.ATTRIBUTE, synchronizations);
            chain.doFilter(new SynchronousRequest(request, response, joined), response);
            response.conclude(synchronizations);
        } finally {
            request.removeAttribute(JoinedSynchronizations.ATTRIBUTE);
            joined.checkDeadlock(); // replaces whatever the handler has made of it
        }
    }

    /** A proxy may have removed the context path or added it. */
    private static List<String> listTargets(HttpServletRequest request) {
        String query = request.getQueryString();
        String target = request.getRequestURI() + (query == null ? "" : "?" + query);
        String prefix = request.getContextPath();
        Set<String> targets = new LinkedHashSet<>(
                List.of(target, target.startsWith(prefix + "/") ? target.substring(prefix.length()) : prefix + target));
        if (request instanceof HttpServletRequestWrapper wrapper && wrapper.getRequest() instanceof HttpServletRequest sent) {
            targets.addAll(listTargets(sent)); // ForwardedHeaderFilter replaces the context path
        }
        return List.copyOf(targets);
    }

    private static void setVote(HttpPropagation.Joined joined, HttpServletResponse response) {
        if (joined != null) {
            joined.reportHeaders().forEach(response::setHeader);
        }
        if (joined != null && joined.explainFailure() != null && !response.containsHeader(HttpPropagation.REFUSAL_HEADER)) {
            response.setHeader(HttpPropagation.REFUSAL_HEADER, formatHeader(joined.explainFailure()));
        }
        if (joined != null && joined.writtenTables() != null) {
            response.setHeader(HttpPropagation.WRITTEN_TABLES_HEADER, joined.writtenTables());
        }
        if (joined != null && joined.outsideWrite() != null) {
            response.setHeader(HttpPropagation.OUTSIDE_WRITE_HEADER, formatHeader(joined.outsideWrite()));
        }
    }

    private static String formatHeader(String message) {
        String text = message.replaceAll("[^ -~]", "?");
        return text.substring(0, Math.min(text.length(), REFUSAL_CHARACTERS_MAX));
    }

    private static void refuse(JoinException refusal, HttpServletResponse response) throws IOException {
        response.setStatus(refusal.status());
        response.setHeader(HttpPropagation.REFUSAL_HEADER, formatHeader(refusal.getMessage()));
        response.setContentType("text/plain;charset=UTF-8");
        response.getOutputStream().write(refusal.getMessage().getBytes(StandardCharsets.UTF_8));
    }

    /** The transaction belongs to the request's thread. An asynchronous handler may already have started work on another. */
    private static final class SynchronousRequest extends HttpServletRequestWrapper {
        private static final String REASON = "an asynchronous handler cannot take part in the caller's transaction";

        private final HttpServletResponse response;
        private final HttpPropagation.Joined joined;

        SynchronousRequest(HttpServletRequest request, HttpServletResponse response, HttpPropagation.Joined joined) {
            super(request);
            this.response = response;
            this.joined = joined;
        }

        @Override
        public AsyncContext startAsync() {
            joined.recordEscape(REASON);
            response.setHeader(HttpPropagation.REFUSAL_HEADER, REASON);
            throw new IllegalStateException(REASON);
        }

        @Override
        public AsyncContext startAsync(ServletRequest request, ServletResponse given) {
            return startAsync();
        }
    }
}
