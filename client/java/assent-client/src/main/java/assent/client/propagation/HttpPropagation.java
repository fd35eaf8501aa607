package assent.client.propagation;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.Children;
import assent.client.internal.global.Engine;
import assent.client.internal.global.Invitation;
import assent.client.internal.global.Nesting;
import assent.client.internal.global.TableChecksums;
import assent.client.internal.global.Xids;
import java.net.URI;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Set;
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
    public static final String CLAIMS_HEADER = "Assent-Claims";
    public static final String ANNOUNCED_HEADER = "Assent-Announced";
    public static final String CONFIRMS_HEADER = "Assent-Confirms";
    public static final String FAILED_STEP_HEADER = "Assent-Failed-Step";
    /** The request headers that {@link Call#headers} may have. Remove those that were copied from another request. */
    public static final List<String> REQUEST_HEADERS = List.of(TRANSACTION_HEADER, CLUSTER_HEADER, WRITTEN_TABLES_HEADER,
            DECIDED_BY_HEADER, BEGIN_HEADER, QUERY_HEADER, CLAIMS_HEADER);
    /** The response headers that report on one request, and so are wrong in the response to another. */
    public static final List<String> REPORT_HEADERS =
            List.of(VOTE_HEADER, BEGUN_HEADER, RAN_STEP_HEADER, ANNOUNCED_HEADER, CONFIRMS_HEADER, FAILED_STEP_HEADER);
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

    /**
     * Verifies the request's headers and gives this thread a transaction that is nested in the caller's.
     *
     * @param headers returns one of the {@link #REQUEST_HEADERS}, or null
     * @param targets the request's path and query, still percent-encoded, in each form that the caller may have used
     */
    public Joined join(UnaryOperator<String> headers, String method, List<String> targets) throws JoinException {
        String header = Objects.requireNonNullElse(headers.apply(TRANSACTION_HEADER), "");
        String cluster = headers.apply(CLUSTER_HEADER);
        String query = headers.apply(QUERY_HEADER);
        Invitation invitation;
        Nesting nesting;
        try {
            invitation = Invitation.verify(header, keys, method, targets);
            nesting = new Nesting(engine.client(), invitation, engine.defersRequests(), headers.apply(BEGIN_HEADER),
                    headers.apply(CLAIMS_HEADER));
            nesting.registrar.announce(query == null ? null : CallerQuery.verify(query, keys, invitation.parent()));
        } catch (AssentException e) {
            throw new JoinException(e.code().equals("INVALID") ? 400 : 403, "cannot join the transaction: " + e.getMessage(),
                    null);
        }
        Duration timeout = Duration.ofMillis(Math.min(invitation.timeoutMs(), engine.defaultTimeout().toMillis()));
        try {
            if (targets.stream().anyMatch(target -> invitation.xid().equals(Invitation.findProvenVote(keys, target)))) {
                nesting.markFollowsVote();
            }
            String known = engine.client().knownClusterIdentity();
            boolean mayDoWithoutCluster = nesting.defers && Xids.isOnDemand(invitation.parent());
            if (!mayDoWithoutCluster || known != null && !known.equals(cluster)) {
                verifyCluster(cluster);
            }
            if (!nesting.defers) {
                nesting.begin(timeout.toMillis());
            }
            BaseTransaction transaction = engine.beginRequest(timeout, nesting);
            transaction.hiddenWrites().addAll(TableChecksums.parse(headers.apply(WRITTEN_TABLES_HEADER)));
            if ("caller".equals(headers.apply(DECIDED_BY_HEADER))) {
                transaction.markDecidedByCaller();
            }
            return new Joined(transaction, header, isSafe(method));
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

    static JoinException explainRefusal(AssentException e) {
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
    public final class Call extends OutgoingRequest {
        private Call(BaseTransaction transaction, Children.Request request) {
            super(engine, keys.getFirst(), transaction, request);
        }
    }

    /** The transaction of a request from another service. Its thread must end it with a vote or a rollback. */
    public final class Joined extends JoinedRequest {
        private Joined(BaseTransaction transaction, String header, boolean safe) {
            super(engine, keys.getFirst(), transaction, header, safe);
        }
    }
}
