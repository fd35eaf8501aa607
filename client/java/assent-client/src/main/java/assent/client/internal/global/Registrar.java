package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;

/**
 * Registers branches at one transaction, which is a caller's own or the one that a request has joined. If that begins on demand,
 * this class also keeps track of whether it has. spec/core-protocol.md has the rules.
 */
public final class Registrar {
    /** The value of {@code Assent-Begun} if a request has not tried to register anything. */
    public static final String NOT_BEGUN = "false";
    public static final String BUSINESS_KEY = "businessKey";

    /** The request takes as long as the client says. */
    static final long NO_LIMIT = Long.MAX_VALUE;
    static final String STEP_PATH = "/transaction/step";
    private static final String BEGUN = "true";
    private static final Set<String> LABELS = Set.of("owner", "businessType", BUSINESS_KEY);

    private final AssentClient client;
    private final String xid;
    private final boolean isOnDemand;
    /** The fields of the step that begins the transaction. */
    private final Map<String, String> labels = new TreeMap<>();
    /** The ids of the requests that may have registered a step, but have not voted. */
    private final Set<String> unanswered = new HashSet<>();

    private String incarnation;
    private boolean isKnown;
    private long knownSince = System.nanoTime();
    private boolean hasTried;
    /** Whether there is a step, a nested transaction, or a response that reports either. Claims are no work. */
    private boolean hasWork;
    /** The field {@code claims} of a joined request, until a registration has succeeded; otherwise null. */
    private String claims;
    /** Null unless the caller announces it. */
    private CallerQuery query;
    private boolean isQueryStored;
    /** Whether some of that work has not confirmed the announcement. */
    private boolean isUnconfirmed;
    private boolean hasConfirms;

    Registrar(AssentClient client, String xid, String incarnation) {
        this.client = client;
        this.xid = xid;
        this.incarnation = incarnation;
        this.isOnDemand = Xids.isOnDemand(xid);
        this.isKnown = !isOnDemand || !incarnation.isEmpty();
    }

    public String xid() {
        return xid;
    }

    /** Empty while it is not known, and for some xids. */
    public String incarnation() {
        return incarnation;
    }

    boolean isOnDemand() {
        return isOnDemand;
    }

    /** Whether the transaction is known to have begun. */
    public boolean isKnown() {
        return isKnown;
    }

    /** Whether this process, or a service that it has called, may have registered anything. */
    boolean mayHaveRegistered() {
        return hasTried || hasWork || !unanswered.isEmpty();
    }

    /** Whether the caller's row must decide it. */
    public boolean hasWork() {
        return hasWork;
    }

    void setClaims(String text) {
        claims = text;
    }

    /** The value of {@code Assent-Claims} in a further request, or null. */
    public String claims() {
        return claims;
    }

    /** Zero until it is known to have begun. */
    long measureAgeNanos() {
        return isKnown ? System.nanoTime() - knownSince : 0;
    }

    public void setLabel(String name, String value) {
        labels.put(name, value);
    }

    /** Takes the labels from a request's {@code Assent-Begin}, which may be null. They are no reason to refuse it. */
    void parseLabels(String form) {
        labels.putAll(Forms.parse(form));
        labels.keySet().retainAll(LABELS);
    }

    /** Call it before the first step or request. */
    public void announce(CallerQuery announced) {
        query = announced;
    }

    /** The cluster has begun the transaction as the call of a process, and has stored its query unless that is null. */
    public void recordCall(CallerQuery stored, String reported) {
        query = stored;
        isQueryStored = true;
        hasWork = true;
        recordBegin(reported);
    }

    /** Null unless the caller announces it. */
    public CallerQuery query() {
        return query;
    }

    /** Whether the query is announced, and all work has confirmed that. */
    public boolean isConfirmed() {
        return query != null && !isUnconfirmed;
    }

    /** Whether a TCC step is known to have run, here or in a called service. */
    public boolean hasConfirms() {
        return hasConfirms;
    }

    /** A response reports work, or a nested transaction begins. {@code announced} is the branch that it confirms, or null. */
    public void recordWork(String announced, boolean hasRunTcc) {
        hasWork = true;
        isUnconfirmed |= query == null || !query.branch().equals(announced);
        hasConfirms |= hasRunTcc;
    }

    /** The value of {@code Assent-Begin}, or null if a request needs none. */
    public String formatLabels() {
        return isKnown || labels.isEmpty() ? null : labels.entrySet().stream()
                .map(label -> label.getKey() + "=" + Xids.encode(label.getValue())).collect(Collectors.joining("&"));
    }

    /** The value of {@code Assent-Begun}. {@code mayHaveWork}: the request has called a step, or has its own transaction. */
    String formatBegun(boolean mayHaveWork) {
        return !mayHaveWork && !mayHaveRegistered() ? NOT_BEGUN : incarnation.isEmpty() ? BEGUN : incarnation;
    }

    /** {@code timeoutMs} applies if the branch begins the transaction. The request takes {@code limitNanos} at most. */
    JsonNode register(Map<String, Object> branch, long timeoutMs, long limitNanos) {
        Map<String, Object> fields = describeBranch(branch, timeoutMs);
        boolean isStep = branch.containsKey("step");
        if (isStep && query != null && !isQueryStored) {
            fields.putAll(query.describeAnnouncement());
        }
        hasTried = true;
        JsonNode response = (limitNanos == NO_LIMIT ? client : client.failFast(limitNanos)).postShared(STEP_PATH, fields);
        claims = null;
        if (isStep) {
            isQueryStored = query != null && query.branch().equals(response.path("callerBranch").textValue());
            recordWork(isQueryStored ? query.branch() : null, branch.containsKey("confirmUrl"));
        }
        if (isOnDemand) {
            recordBegin(response.path("incarnation").asText());
        }
        return response;
    }

    private Map<String, Object> describeBranch(Map<String, Object> branch, long timeoutMs) {
        Map<String, Object> fields = new HashMap<>(branch);
        fields.put("xid", xid);
        fields.compute("claims", (name, none) -> claims);
        if (!incarnation.isEmpty()) {
            fields.put("incarnation", incarnation);
        } else if (isOnDemand) {
            fields.putAll(labels);
            fields.put("transactionTimeoutMs", timeoutMs);
        }
        return fields;
    }

    /** {@code reported} is the incarnation, or empty. */
    private void recordBegin(String reported) {
        if (!incarnation.isEmpty() && !reported.isEmpty() && !incarnation.equals(reported)) {
            throw new AssentException("CONFLICT", "transaction " + xid + " has begun twice: all services must use the same "
                    + "cluster and namespace", null);
        }
        incarnation = reported.isEmpty() ? incarnation : reported;
        knownSince = isKnown ? knownSince : System.nanoTime();
        isKnown = true;
    }

    public void addRequest(String id) {
        unanswered.add(id);
    }

    /** The request does not prevent the commit. {@code begun} is its response's {@code Assent-Begun}, or null. */
    public void recordVote(String id, String begun) {
        if (!NOT_BEGUN.equals(begun)) {
            recordBegin(begun == null || begun.equals(BEGUN) ? "" : begun);
        }
        unanswered.remove(id);
    }

    /** Before a rollback: begins the transaction if need be, so that a late step finds it ended. */
    void claimUnansweredRequest(long timeoutMs, long limitNanos) {
        if (isKnown || unanswered.isEmpty()) {
            return;
        }
        Map<String, Object> claim = Map.of("branch", unanswered.iterator().next());
        try {
            if (limitNanos > 0) {
                register(claim, timeoutMs, limitNanos);
            } else {
                client.postLater(STEP_PATH, describeBranch(claim, timeoutMs));
            }
        } catch (AssentException e) { // mostly because that request has begun it
            ClusterTransaction.LOG.log(Level.DEBUG, "Cannot claim a request of " + xid, e);
        }
    }
}
