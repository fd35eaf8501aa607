package assent.spring.web;

import assent.client.propagation.HttpPropagation;
import assent.client.propagation.JoinException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.URI;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.web.util.ContentCachingResponseWrapper;

/** The response to a joined request. It is held until the vote, and its status decides what becomes of the request's work. */
final class JoinedResponse extends ContentCachingResponseWrapper {
    private static final String HANDLER = "org.springframework.web.servlet.HandlerMapping.bestMatchingHandler";

    private static final Pattern ORIGIN = Pattern.compile("\\s*([A-Za-z]+:)?[/\\\\]{2}([^/?#]*)");

    private final HttpServletRequest request;
    private final HttpPropagation.Joined joined;
    /** The headers about a transaction that the handler has copied from another response. They are not sent. */
    private final Map<String, String> copied = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    /** Those of {@code sendError()}, or 0 and null. */
    private int errorStatus;
    private String errorMessage;

    JoinedResponse(HttpServletRequest request, HttpServletResponse response, HttpPropagation.Joined joined) {
        super(response);
        this.request = request;
        this.joined = joined;
    }

    /** A 302 may as well lead to an error page. */
    static boolean isSuccess(int status) {
        return status / 100 == 2 || status == SC_SEE_OTHER || status == SC_NOT_MODIFIED;
    }

    private static boolean isReport(String header) {
        return HttpPropagation.REPORT_HEADERS.stream().anyMatch(name -> name.equalsIgnoreCase(header));
    }

    @Override
    public void setHeader(String name, String value) {
        if (isReport(name)) {
            copied.put(name, value);
        } else {
            super.setHeader(name, value);
        }
    }

    @Override
    public void addHeader(String name, String value) {
        if (!isReport(name)) {
            super.addHeader(name, value);
        } else if (value != null) {
            copied.merge(name, value, (first, second) -> first + "," + second);
        }
    }

    /** The container would send it before the vote. */
    @Override
    public void sendRedirect(String location) {
        sendRedirect(location, SC_FOUND, true);
    }

    @Override
    public void sendError(int status) {
        sendError(status, null);
    }

    /** The container would accept no further header. Spring also sends a success in this way, if that has a reason. */
    @Override
    public void sendError(int status, String message) {
        resetBuffer();
        setStatus(status);
        errorStatus = status / 100 == 2 ? errorStatus : status;
        errorMessage = message;
    }

    @Override
    public int getStatus() {
        return errorStatus == 0 ? super.getStatus() : errorStatus;
    }

    @Override
    public boolean isCommitted() {
        return errorStatus != 0 || super.isCommitted();
    }

    /** Call it when the headers are complete. */
    void send() throws IOException {
        if (errorStatus == 0) {
            copyBodyToResponse();
        } else if (errorMessage == null) {
            ((HttpServletResponse) getResponse()).sendError(errorStatus);
        } else {
            ((HttpServletResponse) getResponse()).sendError(errorStatus, errorMessage);
        }
    }

    /** This and the next two methods override those of Servlet 6.1. */
    public void sendRedirect(String location, int status) {
        sendRedirect(location, status, true);
    }

    public void sendRedirect(String location, boolean clearsBuffer) {
        sendRedirect(location, SC_FOUND, clearsBuffer);
    }

    public void sendRedirect(String location, int status, boolean clearsBuffer) {
        if (clearsBuffer) {
            resetBuffer();
        }
        setStatus(status);
        setHeader("Location", location);
    }

    /** Call it after the handler. It votes if the work is to commit, and lets a client go on where that is safe. */
    void conclude(JoinedSynchronizations synchronizations) throws JoinException {
        int status = getStatus();
        if (!copied.isEmpty()) {
            joined.readCopiedHeaders(status, copied::get);
        }
        if (status / 100 == 2 || status == SC_NOT_MODIFIED) {
            vote(synchronizations);
        } else if (status == SC_UNAUTHORIZED) {
            joined.decline();
        } else if (status == SC_NOT_FOUND && (synchronizations == null || !synchronizations.hasCommitHook())) {
            joined.reportAbsence();
        } else if (HttpPropagation.isRedirect(status)) {
            concludeRedirect(status, synchronizations);
        }
    }

    /** {@code synchronizations} is null without JTA. */
    private void vote(JoinedSynchronizations synchronizations) throws JoinException {
        if (synchronizations == null) {
            joined.vote();
        } else {
            synchronizations.vote();
        }
    }

    private void concludeRedirect(int status, JoinedSynchronizations synchronizations) throws JoinException {
        boolean keepsMethod = status >= SC_TEMPORARY_REDIRECT || HttpPropagation.isSafe(request.getMethod());
        boolean mayBeLogin = (status == SC_FOUND || status == SC_SEE_OTHER) && request.getAttribute(HANDLER) == null
                || status >= SC_TEMPORARY_REDIRECT && !HttpPropagation.isSafe(request.getMethod()) && namesOwnPath();
        boolean hasWork = joined.hasWork();
        if (leadsElsewhere()) { // many clients would follow it with the caller's header
            throw new JoinException(SC_CONFLICT, "the request was rolled back, because its response was a redirect to another "
                    + "origin, as for a login. Respond with the address in the body", null);
        } else if (hasWork && status == SC_SEE_OTHER && !mayBeLogin) {
            vote(synchronizations);
            if (joined.writtenTables() == null && joined.outsideWrite() == null) { // the next request would not see its writes
                permit("GET", joined.proveVote());
            }
        } else if (!hasWork && keepsMethod && !mayBeLogin) {
            joined.decline();
            permit(request.getMethod(), joined.followsVote() ? joined.proveVote() : null);
        } else {
            setHeader(HttpPropagation.REFUSAL_HEADER, "this redirect may stand for a login or a failure, so the request was "
                    + "rolled back. Respond with 2xx or 303 after a success, or with 307 before any write");
        }
    }

    /** Clients differ in how they read a malformed location, so only its beginning counts. A proxy may have ended TLS. */
    private boolean leadsElsewhere() {
        Matcher target = ORIGIN.matcher(Objects.toString(getHeader("Location"), ""));
        Matcher own = ORIGIN.matcher(request.getRequestURL());
        return target.lookingAt() && !(own.lookingAt() && own.group(2).equalsIgnoreCase(target.group(2))
                && !(request.isSecure() && "http:".equalsIgnoreCase(target.group(1))));
    }

    /** Whether the redirect leads to another path, and adds that of the request to its query. */
    private boolean namesOwnPath() {
        String[] location = String.valueOf(getHeader("Location")).replaceAll("(?i)%2f", "/").split("\\?", 2);
        String query = String.valueOf(request.getQueryString()).replaceAll("(?i)%2f", "/");
        String own = request.getRequestURI().replaceFirst("/$", "");
        return location.length > 1 && !location[0].replaceFirst("/$", "").endsWith(own)
                && Stream.of(location[1].split("&|\\?|%3[Ff]"))
                        .anyMatch(value -> value.endsWith(own) && !query.contains(value));
    }

    /** Only for a target in this service, because the parameter is a signature. {@code proof} is another one, or null. */
    private void permit(String method, String proof) {
        String location = getHeader("Location");
        location = location == null || proof == null ? location : location + (location.contains("?") ? "&" : "?") + proof;
        try {
            URI own = URI.create(request.getRequestURL().toString());
            URI target = location == null || location.contains("#") ? null
                    : own.resolve(location.startsWith("?") ? own.getRawPath() + location : location);
            if (target != null && own.getRawAuthority().equalsIgnoreCase(target.getRawAuthority())) {
                String query = target.getRawQuery() == null ? "" : "?" + target.getRawQuery();
                setHeader("Location", location + (query.isEmpty() ? "?" : "&")
                        + joined.permitRedirect(method, target.getRawPath() + query));
            }
        } catch (IllegalArgumentException e) { // a client that follows it with the same header is refused
            return;
        }
    }
}
