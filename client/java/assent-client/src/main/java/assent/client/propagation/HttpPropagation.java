package assent.client.propagation;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.TransactionState;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.Children;
import assent.client.internal.global.ClusterTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.FailedStep;
import assent.client.internal.global.Invitation;
import assent.client.internal.global.Nesting;
import assent.client.internal.global.Registrar;
import assent.client.internal.global.TableChecksums;
import assent.client.internal.global.Xids;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.nio.ByteBuffer;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.TimeoutException;
import java.util.function.UnaryOperator;

/**
 * Carries the transactions of an engine across HTTP requests, for any client and server framework.
 *
 * <pre>
 * caller   beginCall() --- Assent-Transaction ---&gt; join()          called service
 *          Call.end()  &lt;------ Assent-Vote ------- Joined.vote()
 * </pre>
 *
 * <p>The caller chooses the xid of the nested transaction, so the cluster refuses a repeated request, and one that follows
 * the decision.
 */
public class HttpPropagation {
    public static final String TRANSACTION_HEADER = "Assent-Transaction";
    public static final String CLUSTER_HEADER = "Assent-Cluster";
    public static final String VOTE_HEADER = "Assent-Vote";
    public static final String REFUSAL_HEADER = "Assent-Refusal";
    public static final String OUTSIDE_WRITE_HEADER = "Assent-Outside-Write";
    public static final String RAN_STEP_HEADER = "Assent-Ran-Step";
    public static final String WRITTEN_TABLES_HEADER = "Assent-Written-Tables";
    public static final String DECIDED_BY_HEADER = "Assent-Decided-By";
    public static final String BEGIN_HEADER = "Assent-Begin";
    public static final String BEGUN_HEADER = "Assent-Begun";
    public static final String QUERY_HEADER = "Assent-Query";
    public static final String ANNOUNCED_HEADER = "Assent-Announced";
    public static final String CONFIRMS_HEADER = "Assent-Confirms";
    public static final String FAILED_STEP_HEADER = "Assent-Failed-Step";
    /** The response headers that report on one request, and so are wrong in the response to another. */
    public static final List<String> REPORT_HEADERS =
            List.of(VOTE_HEADER, BEGUN_HEADER, RAN_STEP_HEADER, ANNOUNCED_HEADER, CONFIRMS_HEADER, FAILED_STEP_HEADER);
    private static final String FAILED_TRANSACTION = "25P02";
    private static final int UNAUTHORIZED = 401;
    private static final int NOT_FOUND = 404;
    private static final Set<Integer> REDIRECTS = Set.of(301, 302, 303, 307, 308);

    private final Engine engine;
    private final List<byte[]> keys;

    /** Not part of the API; applications create an {@code AssentPropagation}. */
    public HttpPropagation(Engine engine, List<String> keys) {
        this.engine = engine;
        this.keys = Invitation.parseKeys(keys);
    }

    /** Not part of the API. */
    public static boolean isRedirect(int status) {
        return REDIRECTS.contains(status);
    }

    /** Not part of the API. Returns the host and port, without a user's name and password. */
    public static String removeUser(String authority) {
        return authority.substring(authority.lastIndexOf('@') + 1);
    }

    /** Whether a request of this thread would belong to a transaction. */
    public boolean hasTransaction() {
        BaseTransaction transaction = engine.callingTransaction();
        return transaction != null && transaction.simulation() == null;
    }

    /** Not part of the API. Whether a request with this method changes no data. */
    public static boolean isSafe(String method) {
        return method.equals("GET") || method.equals("HEAD") || method.equals("OPTIONS") || method.equals("TRACE");
    }

    /** Not part of the API. */
    public Engine engine() {
        return engine;
    }

    /** Not part of the API. The {@link #VOTE_HEADER} that a query proves with {@link Joined#proveVote}, or null. */
    public String findProvenVote(String query) {
        String xid = Invitation.findProvenVote(keys, query);
        return xid == null ? null : xid + "=commit";
    }

    /** Whether {@code header} is that of a call which this thread has begun and not ended. */
    public boolean isCalling(String header) {
        BaseTransaction transaction = engine.callingTransaction();
        return header != null && transaction != null && !transaction.isRollbackOnly()
                && transaction.children().awaitsVote(header);
    }

    /** Marks the thread's transaction for rollback, and returns an exception with this reason. */
    public RuntimeException refuseCall(String reason) {
        AssentException refusal = new AssentException("UNSUPPORTED", reason, null);
        requireTransaction().markForRollback(refusal);
        return refusal;
    }

    /** Call it in a transaction, before sending a request to a service that joins. An error marks it for rollback. */
    public Call beginCall(String method, URI uri) {
        return beginCall(method, uri, null);
    }

    /** With its {@code body}, a request that gets a redirect or a 401 can be repeated within the transaction. */
    public Call beginCall(String method, URI uri, byte[] body) {
        BaseTransaction transaction = requireTransaction();
        if (transaction.isRollbackOnly()) {
            throw transaction.refuseWork("it sends no more requests");
        }
        try {
            return new Call(transaction, new Children.Request(method, URI.create(uri.toASCIIString()),
                    body == null ? null : ByteBuffer.wrap(body.clone())));
        } catch (RuntimeException e) {
            transaction.markForRollback(e);
            throw e instanceof OutcomeUnknownException ? new AssentException("UNREACHABLE", e.getMessage(), null) : e;
        }
    }

    /** Like {@link #join(String, String, String, List)}, without comparing the clusters. */
    public Joined join(String header, String method, List<String> targets) throws JoinException {
        return join(header, null, method, targets);
    }

    /**
     * Verifies the header and gives this thread a transaction that is nested in the caller's.
     *
     * @param cluster the value of {@link #CLUSTER_HEADER}, or null
     * @param targets the request's path and query, still percent-encoded, in each form that the caller may have used
     */
    public Joined join(String header, String cluster, String method, List<String> targets) throws JoinException {
        return join(header, cluster, null, method, targets);
    }

    /** The same with the value of {@link #BEGIN_HEADER}, or null. */
    public Joined join(String header, String cluster, String labels, String method, List<String> targets) throws JoinException {
        return join(header, cluster, labels, null, method, targets);
    }

    /** The same with the value of {@link #QUERY_HEADER}, or null. It saves the caller a request to the cluster. */
    public Joined join(String header, String cluster, String labels, String query, String method, List<String> targets)
            throws JoinException {
        Invitation invitation;
        CallerQuery announced;
        try {
            invitation = Invitation.verify(header, keys, method, targets);
            announced = query == null ? null : CallerQuery.verify(query, keys, invitation.parent());
        } catch (AssentException e) {
            throw new JoinException(e.code().equals("INVALID") ? 400 : 403, "cannot join the transaction: " + e.getMessage(),
                    null);
        }
        Duration timeout = Duration.ofMillis(Math.min(invitation.timeoutMs(), engine.defaultTimeout().toMillis()));
        try {
            Nesting nesting = new Nesting(engine.client(), invitation, engine.defersRequests(), labels);
            nesting.registrar.announce(announced);
            String known = engine.client().knownClusterIdentity();
            boolean mayDoWithoutCluster = nesting.defers && Xids.isOnDemand(invitation.parent());
            if (!mayDoWithoutCluster || known != null && !known.equals(cluster)) {
                verifyCluster(cluster);
            }
            if (!nesting.defers) {
                nesting.begin(timeout.toMillis());
            }
            return new Joined(engine.beginRequest(timeout, nesting), header, isSafe(method));
        } catch (AssentException e) {
            throw explainRefusal(e);
        } catch (IllegalStateException e) {
            throw new JoinException(500, "cannot join the transaction: " + e, e);
        }
    }

    /** The header is optional. */
    private void verifyCluster(String callers) throws JoinException {
        String own = callers == null || callers.isEmpty() ? null : engine.client().clusterIdentity();
        if (own != null && !own.equals(callers)) {
            try { // the namespace may have moved, and any request follows it
                engine.client().status(Xids.makeXid());
            } catch (AssentException expected) {
                own = engine.client().clusterIdentity();
            }
        }
        if (own != null && !own.equals(callers)) {
            throw new JoinException(409, "cannot join the transaction: this service uses the cluster " + own + ", but its caller "
                    + "uses " + (callers.matches("[0-9a-f]{1,32}") ? callers : "another")
                    + "; both services must use the same cluster", null);
        }
    }

    private static JoinException explainRefusal(AssentException e) {
        String hint = e.code().equals("TXN_NOT_FOUND") ? "; both services must use the same cluster and namespace"
                : e.code().equals("TXN_DECIDED") ? "; the transaction has already ended, for example at its timeout"
                : e.code().matches("(BRANCH_)?EXISTS") ? "; the request has been delivered before, so an HTTP client or proxy "
                + "has probably retried it. Turn that off, and repeat the caller's transaction instead" : "";
        int status = e.code().equals("UNREACHABLE") || e instanceof OutcomeUnknownException ? 503 : 409;
        return new JoinException(status, "cannot join the transaction: " + e.getMessage() + hint, e);
    }

    private BaseTransaction requireTransaction() {
        BaseTransaction transaction = engine.callingTransaction();
        if (transaction == null) {
            throw new IllegalStateException("the thread has no transaction");
        }
        return transaction;
    }

    /** One request to another service. Unless its response has a vote for the commit, the transaction can only roll back. */
    public final class Call {
        private final BaseTransaction transaction;
        /** The thread's transaction: {@link #transaction}, or the local one of an enclosing step. */
        private final BaseTransaction enclosing = engine.activeTransaction();
        private final String xid;
        /** Null unless the transaction begins on demand. */
        private final Registrar onDemand;
        private final String name;
        private final String header;
        private final String cluster;
        private final String writtenTables;
        private final Children.Request request;
        private volatile boolean hasWork;

        private Call(BaseTransaction transaction, Children.Request request) {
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
            this.header = invitation.format(keys.get(0), method,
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

        /** The value of {@link #TRANSACTION_HEADER}. */
        public String header() {
            return header;
        }

        /** All headers of the request: {@link #TRANSACTION_HEADER}, and those that describe the cluster and the transaction. */
        public Map<String, String> headers() {
            Map<String, String> headers = new HashMap<>(Map.of(TRANSACTION_HEADER, header));
            headers.compute(CLUSTER_HEADER, (name, none) -> cluster);
            headers.compute(WRITTEN_TABLES_HEADER, (name, none) -> writtenTables);
            headers.compute(DECIDED_BY_HEADER, (name, none) -> transaction.isDecidedByCaller() ? "caller" : null);
            headers.compute(BEGIN_HEADER, (name, none) -> onDemand == null ? null : onDemand.formatLabels());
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

        /** The application may take that for a failure of the request, although it {@link #hasWork}. */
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
            if (onDemand != null && (!isSafe(request.method()) || !Registrar.NOT_BEGUN.equals(begun))) {
                onDemand.recordCountingRequest(report.announced(), report.hasConfirms());
            }
            if (report.permitsCommit(xid)) {
                acceptVote(headers, report);
                return;
            }
            boolean isIdle = onDemand != null && Registrar.NOT_BEGUN.equals(begun) && !(xid + "=heuristic").equals(vote);
            if (isIdle) {
                onDemand.recordIdleRequest(xid);
            }
            if (isIdle && !isRedirect(status)) { // a client does not report a redirect as an error
                recordEmptyVote(begun);
                return;
            }
            if (status == NOT_FOUND && (xid + "=empty").equals(vote) && lacksVote(begun)) {
                recordEmptyVote(begun);
                return;
            }
            String refusal = headers.apply(REFUSAL_HEADER);
            String failure = name + " has responded with " + status + (refusal == null ? "" : ": " + refusal)
                    + (successful ? ", but has not joined the transaction: enable joining in that service, let proxies "
                            + "pass its Assent headers, and do not let the client follow a redirect by itself" : "")
                    + (successful && onDemand != null ? ". A mock in a test must respond with Assent-Begun: false" : "");
            URI next = vote == null && refusal == null ? findRepetition(status, headers.apply("Location")) : null;
            if (next != null && (isIdle || claimXid() && lacksVote(begun))) {
                recordEmptyVote(isIdle ? begun : null);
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

        private void acceptVote(UnaryOperator<String> responseHeaders, Report report) {
            Set<String> writes = TableChecksums.parse(responseHeaders.apply(WRITTEN_TABLES_HEADER));
            boolean hasRunStep = report.hasRunStep();
            hasWork = !writes.isEmpty() || hasRunStep;
            transaction.recordRemoteWrites(writes);
            boolean mayHaveWork = recordVote(report.begun(), hasRunStep);
            if (hasRunStep) {
                transaction.children().recordRemoteStep();
                enclosing.markCall(true);
            } else if (hasWork || mayHaveWork && !isSafe(request.method())) {
                enclosing.markCall(false);
            }
            noteMethod(); // after the mark, so that one statement does for both
            String outside = responseHeaders.apply(OUTSIDE_WRITE_HEADER);
            if (outside != null) {
                transaction.children().recordOutsideWrite(name + ": " + outside);
            }
        }

        /** Returns false if the request is known to have left nothing at the cluster. */
        private boolean recordVote(String begun, boolean hasRunStep) {
            boolean mayHaveWork = onDemand == null || onDemand.recordVote(xid, begun, hasRunStep);
            transaction.children().recordVote(header);
            return mayHaveWork;
        }

        private void recordEmptyVote(String begun) {
            recordVote(begun, false);
            noteMethod();
        }

        private void noteMethod() {
            if (!isSafe(request.method())) {
                transaction.noteUnsafeRequest();
            }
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

    /** The transaction of a request from another service. Its thread must end it with one of the two methods. */
    public final class Joined {
        private final BaseTransaction transaction;
        private final String header;
        private final boolean safe;
        private String vote;

        private Joined(BaseTransaction transaction, String header, boolean safe) {
            this.transaction = transaction;
            this.header = header;
            this.safe = safe;
        }

        /** Call it before the handler, with the request's {@link #WRITTEN_TABLES_HEADER} or null. */
        public void noteWrittenTables(String value) {
            transaction.hiddenWrites().addAll(TableChecksums.parse(value));
        }

        /** The same for {@link #DECIDED_BY_HEADER}, which its own requests pass on. */
        public void noteDecidedBy(String value) {
            if ("caller".equals(value)) {
                transaction.markDecidedByCaller();
            }
        }

        /**
         * Call it after the handler, with the {@link #REPORT_HEADERS} that this has set, and do not send those. A gateway may
         * have forwarded the request with its header, and copied the response of a service that has run steps.
         */
        public void readCopiedHeaders(int status, UnaryOperator<String> headers) {
            Nesting nesting = transaction.cluster().nesting();
            Registrar registrar = nesting.registrar;
            String id = nesting.invitation.xid();
            Report report = new Report(status, headers);
            if (!report.concerns(id, registrar.query())) {
                return;
            }
            boolean isIdle = Registrar.NOT_BEGUN.equals(report.begun());
            transaction.children().recordFailedStep(report.failedStep());
            registrar.recordCountingRequest(report.announced(), report.hasConfirms());
            if ((id + "=heuristic").equals(report.vote())) {
                recordEscape("a service to which the request was forwarded may have committed work by itself");
            } else if (report.findContradiction(id, registrar.query()) != null || !isIdle && !report.permitsCommit(id)) {
                registrar.recordHiddenWork();
                transaction.markForRollback(new AssentException("CONFLICT", "the forwarded request has failed", null));
            } else if (!isIdle) {
                nesting.recordForwardedStep();
                registrar.recordVote(id, report.begun(), report.hasRunStep());
                if (report.hasRunStep()) {
                    transaction.children().recordRemoteStep();
                }
            }
        }

        /** After the vote or rollback: the {@link #REPORT_HEADERS} of the response. */
        public Map<String, String> reportHeaders() {
            Nesting nesting = transaction.cluster().nesting();
            FailedStep failed = transaction.children().failedStep();
            Map<String, String> headers = new HashMap<>();
            headers.put(VOTE_HEADER, voteHeader());
            headers.put(BEGUN_HEADER, begunHeader());
            headers.put(RAN_STEP_HEADER, hasRunStep() ? "true" : null);
            headers.put(ANNOUNCED_HEADER, nesting.formatAnnounced());
            headers.put(CONFIRMS_HEADER, "commit".equals(vote) && nesting.registrar.hasConfirms() ? "true" : null);
            headers.put(FAILED_STEP_HEADER, failed == null ? null : failed.formatHeader());
            headers.values().removeIf(Objects::isNull);
            return headers;
        }

        /** After the vote: the value of the response's {@link #WRITTEN_TABLES_HEADER}, or null if it has none. */
        public String writtenTables() {
            return "commit".equals(vote) ? TableChecksums.format(transaction.votedWrites()) : null;
        }

        /** Before the end: whether the request may have written, or has run a step or called a service. */
        public boolean hasWork() {
            return engine.activeTransaction() != transaction || transaction.hasWork();
        }

        /** Not part of the API. The text for {@link #REFUSAL_HEADER} if the library has failed the request; or null. */
        public String explainFailure() {
            return transaction.firstFailure() instanceof AssentException failure ? failure.getMessage() : null;
        }

        /** Not part of the API. Whether its vote is certain to fail. */
        public boolean isRollbackOnly() {
            return transaction.isRollbackOnly();
        }

        /** Call it before {@link #rollBack} if the response is a 401 or a redirect. The same header may then come again. */
        public void decline() {
            if (transaction.children().isEmpty()) {
                transaction.cluster().nesting().decline();
            }
        }

        /** Call it before {@link #rollBack} if the response is a 404. After a mere lookup, the caller may then still commit. */
        public void reportAbsence() {
            if (safe && vote == null && !hasWork() && !transaction.mayHaveMissedWrite()) {
                vote = "empty";
            }
        }

        /** After the vote: a query parameter for a client that follows a redirect without the header, and so loses the vote. */
        public String proveVote() {
            return Invitation.proveVote(keys.get(0), transaction.cluster().nesting().invitation.xid());
        }

        /** The query parameter to append to a redirect's {@code target}, so that a client can follow it with the same header. */
        public String permitRedirect(String method, String target) {
            return Invitation.permitRedirect(keys.get(0), header, method, target);
        }

        /** Prepares the work, which then commits or rolls back with the caller. Send no part of a response before that. */
        public void vote() throws JoinException {
            try {
                if (!engine.reclaimRequest(transaction)) {
                    recordEscape("the handler has ended the request's transaction by itself");
                    throw new JoinException(500, "cannot vote for the commit: the handler has ended the transaction", null);
                }
                if (!safe) {
                    transaction.cluster().nesting().claimRepetition();
                }
                engine.endRequest(true);
                vote = "commit";
            } catch (AssentException e) {
                throw explainRefusal(e);
            } catch (Engine.EndFailure e) {
                vote = e.isHeuristic() ? "heuristic" : null;
                throw new JoinException(500, "cannot vote for the commit: " + describe(e.getCause()), e.getCause());
            }
        }

        /** Does nothing if the transaction has ended. */
        public void rollBack() {
            try {
                if (engine.reclaimRequest(transaction)) {
                    engine.endRequest(false);
                }
            } catch (Engine.EndFailure e) {
                vote = "heuristic";
                System.getLogger("assent.client").log(Level.WARNING, "The rollback of a joined request is incomplete", e);
            }
        }

        /** Work of the request may commit by itself. The caller then reports a heuristic outcome. */
        public void recordEscape(String reason) {
            vote = "heuristic";
            transaction.children().recordEscape(reason);
            transaction.markForRollback(new AssentException("UNSUPPORTED", reason, null));
        }

        /**
         * Throws if the handler has waited for a lock of an earlier request, or if the cluster has refused the request at its
         * first step. The handler's own response would not name that cause.
         */
        public void checkDeadlock() throws JoinException {
            if (transaction.cluster().nesting().refusal() != null) {
                throw explainRefusal(transaction.cluster().nesting().refusal());
            }
            AssentException deadlock = transaction.deadlock();
            if (deadlock != null) {
                throw new JoinException(409, "cannot vote for the commit: " + deadlock.getMessage(), deadlock);
            }
        }

        /** The value of {@link #VOTE_HEADER}, or null if the response has none. */
        public String voteHeader() {
            return vote == null ? null : transaction.cluster().nesting().invitation.xid() + "=" + vote;
        }

        /** After the vote or rollback: the value of {@link #BEGUN_HEADER}, or null if the response has none. */
        public String begunHeader() {
            return transaction.cluster().nesting().formatBegun(transaction.children().hasAnyStep());
        }

        /** Whether the response needs {@link #RAN_STEP_HEADER}, by which the caller knows that no savepoint undoes it. */
        public boolean hasRunStep() {
            return "commit".equals(vote) && transaction.children().hasAnyStep();
        }

        /** The text for {@link #OUTSIDE_WRITE_HEADER}, by which the caller flags its rollback; or null. */
        public String outsideWrite() {
            return "commit".equals(vote) ? transaction.children().outsideWrite() : null;
        }

        /** The text of any exception but ours may contain business data. */
        private String describe(Throwable error) {
            Throwable first = transaction.firstFailure();
            return error instanceof AssentException ? error.getMessage()
                    : error instanceof TimeoutException ? "the caller's transaction has timed out"
                    : error instanceof SQLException sql && FAILED_TRANSACTION.equals(sql.getSQLState())
                            ? "the handler has caught an SQL error, after which PostgreSQL can only roll back. Let it pass, or "
                                    + "use a savepoint; see the log of the service"
                    : error instanceof SQLException sql && String.valueOf(sql.getSQLState()).matches("08.*|57P.*")
                            ? "the connection to a database has been lost; see the log of the service"
                    : error.getCause() != null ? describe(error.getCause())
                    : transaction.isBareMark(error) ? "a transactional method has failed "
                            + (first == null ? "or asked for a rollback" : "with " + first.getClass().getSimpleName())
                            + ", which in a joined request applies to the entire request. Only a repetition of the caller's "
                            + "transaction can succeed"
                    : error.getClass().getSimpleName() + "; see the log of the service";
        }
    }
}
