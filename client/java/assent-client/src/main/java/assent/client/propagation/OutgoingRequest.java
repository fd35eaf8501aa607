package assent.client.propagation;

import static assent.client.propagation.HttpPropagation.BEGIN_HEADER;
import static assent.client.propagation.HttpPropagation.CLAIMS_HEADER;
import static assent.client.propagation.HttpPropagation.CLUSTER_HEADER;
import static assent.client.propagation.HttpPropagation.DECIDED_BY_HEADER;
import static assent.client.propagation.HttpPropagation.OUTSIDE_WRITE_HEADER;
import static assent.client.propagation.HttpPropagation.QUERY_HEADER;
import static assent.client.propagation.HttpPropagation.REFUSAL_HEADER;
import static assent.client.propagation.HttpPropagation.TRANSACTION_HEADER;
import static assent.client.propagation.HttpPropagation.WRITTEN_TABLES_HEADER;
import static assent.client.propagation.HttpPropagation.isRedirect;
import static assent.client.propagation.HttpPropagation.isSafe;
import static assent.client.propagation.HttpPropagation.removeUser;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.TransactionState;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.Children;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.Invitation;
import assent.client.internal.global.Registrar;
import assent.client.internal.global.TableChecksums;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.UnaryOperator;

/** The caller's side of a request: its headers, and what its response means for the transaction. */
abstract sealed class OutgoingRequest permits HttpPropagation.Call {
    private static final int UNAUTHORIZED = 401;
    private static final int NOT_FOUND = 404;

    private final Engine engine;
    private final BaseTransaction transaction;
    /** The thread's transaction: {@link #transaction}, or the local one of an enclosing step. */
    private final BaseTransaction enclosing;
    private final String xid;
    /** Null unless the transaction begins on demand. */
    private final Registrar onDemand;
    private final String name;
    private final String header;
    private final String cluster;
    private final String writtenTables;
    private final Children.Request request;
    private volatile boolean hasWork;

    OutgoingRequest(Engine engine, byte[] key, BaseTransaction transaction, Children.Request request) {
        this.engine = engine;
        this.enclosing = engine.activeTransaction();
        String method = request.method();
        URI uri = request.uri();
        ClusterTransaction own = transaction.cluster();
        String path = uri.getRawPath().isEmpty() ? "/" : uri.getRawPath();
        transaction.children().refuseRepetition(request);
        this.transaction = transaction;
        this.request = request;
        this.name = method + " " + uri.getScheme() + "://" + removeUser(uri.getRawAuthority()) + path;
        Invitation invitation = own.inviteRequest();
        this.xid = invitation.xid();
        this.onDemand = own.onDemand();
        this.header = invitation.format(key, method,
                uri.getRawQuery() == null ? path : path + "?" + uri.getRawQuery());
        this.cluster = onDemand != null ? engine.client().knownClusterIdentity() : engine.client().clusterIdentity();
        enclosing.prepareCall();
        Set<String> writes = new HashSet<>(transaction.hiddenWrites());
        writes.addAll(transaction.listOwnWrites());
        writes.addAll(enclosing == transaction ? List.of() : enclosing.listOwnWrites());
        this.writtenTables = TableChecksums.format(writes);
        transaction.children().add(header);
        transaction.children().noteRequest(request);
        if (onDemand != null) {
            onDemand.addRequest(xid);
        }
    }

    /** The value of {@link HttpPropagation#TRANSACTION_HEADER}. */
    public String header() {
        return header;
    }

    /** All headers of the request: {@link #header()}, and those that describe the cluster and the transaction. */
    public Map<String, String> headers() {
        Map<String, String> headers = new HashMap<>(Map.of(TRANSACTION_HEADER, header));
        headers.compute(CLUSTER_HEADER, (name, none) -> cluster);
        headers.compute(WRITTEN_TABLES_HEADER, (name, none) -> writtenTables);
        headers.compute(DECIDED_BY_HEADER, (name, none) -> transaction.isDecidedByCaller() ? "caller" : null);
        headers.compute(BEGIN_HEADER, (name, none) -> onDemand == null ? null : onDemand.formatLabels());
        headers.compute(CLAIMS_HEADER, (name, none) -> onDemand == null ? null : onDemand.claims());
        if (onDemand != null && onDemand.query() != null) {
            headers.compute(QUERY_HEADER, (name, none) -> onDemand.query().formatHeader(onDemand.xid()));
        }
        return headers;
    }

    /** Shortens a timeout of the HTTP client to what remains of the caller's own. 0 stands for none. */
    public int limitTimeoutMs(int timeoutMs) {
        long remainingMs = Math.max(1, Duration.ofNanos(transaction.cluster().findOwnLimit()).toMillis());
        return remainingMs < (timeoutMs > 0 ? timeoutMs : Integer.MAX_VALUE) ? (int) remainingMs : timeoutMs;
    }

    /** No response has arrived. */
    public void fail(Throwable cause) {
        transaction.markForRollback(new AssentException("CONFLICT", name + " has failed", cause));
    }

    /** Pass the body through this after {@link #end}. Its failure prevents a repetition of the request. */
    public InputStream watchBody(InputStream body) {
        return new FilterInputStream(body) {
            @Override
            public int read() throws IOException {
                byte[] one = new byte[1];
                return readNBytes(one, 0, 1) < 1 ? -1 : one[0] & 0xFF;
            }

            @Override
            public int read(byte[] target, int offset, int length) throws IOException {
                try {
                    return in.read(target, offset, length);
                } catch (IOException | RuntimeException e) {
                    noteFailedBody();
                    throw e;
                }
            }
        };
    }

    /** The application may take that for a failure of the request, although it {@link #hasWork()}. */
    public void noteFailedBody() {
        transaction.children().noteFailedBody(request);
    }

    /** After {@link #end}: whether the request has voted with a write or a step. */
    public boolean hasWork() {
        return hasWork;
    }

    /**
     * Throws {@link OutcomeUnknownException} if the service may have committed work by itself.
     *
     * @param headers returns a header of the response, with all its values separated by commas; or null
     */
    public void end(int status, UnaryOperator<String> headers) {
        boolean successful = status / 100 == 2;
        Report report = new Report(status, headers);
        String vote = report.vote();
        String begun = report.begun();
        transaction.children().recordFailedStep(report.failedStep());
        String contradiction = onDemand == null ? null : report.findContradiction(xid, onDemand.query());
        if (contradiction != null) {
            AssentException refusal = new AssentException("CONFLICT", name + " has responded with " + status + ", and with "
                    + contradiction + ": check the proxies and caches on its way", null);
            transaction.markForRollback(refusal);
            if (successful) {
                throw refusal;
            }
            return;
        }
        boolean showsNoWork = Registrar.NOT_BEGUN.equals(begun) && !(xid + "=heuristic").equals(vote);
        boolean isIdle = showsNoWork && onDemand != null;
        boolean isAccepted = report.permitsCommit(xid);
        if (isAccepted ? showsNoWork && !isSafe(request.method()) : isIdle) {
            transaction.cluster().recordIdleRequest(xid, !isSafe(request.method()));
        } else if (!showsNoWork && onDemand != null) {
            onDemand.recordWork(report.announced(), report.hasConfirms());
        }
        if (isAccepted) {
            acceptVote(headers, report, showsNoWork);
            return;
        }
        if (isIdle && !isRedirect(status)) { // a client does not report a redirect as an error
            recordVote(begun);
            return;
        }
        if (status == NOT_FOUND && (xid + "=empty").equals(vote) && begun != null && lacksVote(begun)) {
            recordVote(begun);
            return;
        }
        String refusal = headers.apply(REFUSAL_HEADER);
        String failure = name + " has responded with " + status + (refusal == null ? "" : ": " + refusal)
                + (successful ? ", but has not joined the transaction: enable joining in that service, let proxies "
                        + "pass its Assent headers, and do not let the client follow a redirect by itself" : "")
                + (successful && onDemand != null ? ". A mock in a test must respond with Assent-Begun: false" : "");
        URI next = vote == null && refusal == null ? findRepetition(status, headers.apply("Location")) : null;
        if (next != null && (isIdle || claimXid() && lacksVote(begun))) {
            recordVote(isIdle ? begun : null);
            transaction.children().expectRepetition(header,
                    new Children.Request(request.method(), next, request.body()), failure);
            return;
        }
        failure += next == null ? "" : " after it had begun its work";
        transaction.markForRollback(new AssentException("CONFLICT", failure, null));
        if (successful || (xid + "=heuristic").equals(vote)) {
            transaction.children().recordEscape(failure);
            throw new OutcomeUnknownException(failure, transaction.toString(), null, null);
        }
    }

    private void acceptVote(UnaryOperator<String> responseHeaders, Report report, boolean showsNoWork) {
        Set<String> writes = TableChecksums.parse(responseHeaders.apply(WRITTEN_TABLES_HEADER));
        boolean hasRunStep = report.hasRunStep();
        hasWork = !writes.isEmpty() || hasRunStep;
        transaction.recordRemoteWrites(writes);
        recordVote(report.begun());
        if (hasRunStep) {
            transaction.children().recordRemoteStep();
            enclosing.markCall(true);
        } else if (hasWork || (onDemand == null || !showsNoWork) && !isSafe(request.method())) {
            enclosing.markCall(false);
        }
        String outside = responseHeaders.apply(OUTSIDE_WRITE_HEADER);
        if (outside != null) {
            transaction.children().recordOutsideWrite(name + ": " + outside);
        }
    }

    private void recordVote(String begun) {
        if (onDemand != null) {
            onDemand.recordVote(xid, begun);
        }
        transaction.children().recordVote(header);
    }

    /** Where the response asks for the request again, or null. */
    private URI findRepetition(int status, String location) {
        try {
            return request.body() == null ? null : status == UNAUTHORIZED ? request.uri()
                    : isRedirect(status) && location != null ? request.uri().resolve(location) : null;
        } catch (IllegalArgumentException e) {
            return null;
        }
    }

    private boolean claimXid() {
        try {
            transaction.cluster().claimRequest(xid);
            return true;
        } catch (AssentException e) {
            return false;
        }
    }

    /** The response may be that of a gateway, or of a page to which the client was redirected after the vote. */
    private boolean lacksVote(String begun) {
        try {
            TransactionState state = engine.client().status(xid);
            if (state.status().equals("ACTIVE")) { // the service reports an ordinary rollback after its response
                engine.client().post("/transaction/rollback", Map.of("xid", xid), null);
                state = engine.client().status(xid);
            }
            return state.status().matches("ROLLING_BACK|ROLLED_BACK") && state.outcome().isEmpty();
        } catch (AssentException e) { // without a transaction of its own, it may have had steps run further on
            return e.code().equals("TXN_NOT_FOUND") && (begun == null || begun.equals(Registrar.NOT_BEGUN));
        }
    }
}
