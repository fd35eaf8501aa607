package assent.client.internal.global;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * The link between a joined request and its caller's transaction.
 *
 * <p>A service that only has steps defers the begin of the nested transaction, and registers them at the caller's. The
 * cluster must still refuse a repeated request, so the first registration here or in a further service claims the request's id.
 */
public final class Nesting {
    /** The reason of a rollback after which the same header may come again, with credentials. */
    public static final String DECLINED = "the service has asked for the request again";
    private static final int ATTEMPTS_MAX = 5;
    private static final String CLAIM = "xa-[0-9a-f]{32}\\.[0-9a-f]{16}";
    private static final Pattern CLAIMS = Pattern.compile(CLAIM + "(," + CLAIM + "){0,30}");

    public final Invitation invitation;
    public final boolean defers;
    public final Registrar registrar;

    private final AssentClient client;
    /** The cluster's response to the begin, or null before it. */
    private JsonNode begun;
    private String xid;
    private boolean isSafe;
    private boolean declined;
    private boolean hasParentSteps;
    private boolean mayHaveBegun;
    private boolean followsVote;
    private AssentException refusal;

    /** {@code labels} and {@code claims} are the request's {@code Assent-Begin} and {@code Assent-Claims}, or null. */
    public Nesting(AssentClient client, Invitation invitation, boolean defers, String labels, String claims) {
        if (claims != null && !CLAIMS.matcher(claims).matches()) {
            throw new AssentException("INVALID", "Assent-Claims is malformed", null);
        }
        this.client = client;
        this.invitation = invitation;
        this.defers = defers;
        this.xid = invitation.nestedXid();
        this.registrar = new Registrar(defers ? client.failFast(Registrar.NO_LIMIT) : client, invitation.parent(),
                invitation.incarnation());
        registrar.parseLabels(labels);
        registrar.setClaims(defers ? (claims == null ? "" : claims + ",") + StepTransactions.makeBranch(xid + ".") : claims);
    }

    /** It is final once the request has a transaction. */
    public String xid() {
        return xid;
    }

    public JsonNode begun() {
        return begun;
    }

    /** The request has a method such as GET, so its caller does not claim it if the response shows no work. */
    public void markSafe() {
        isSafe = true;
    }

    boolean isSafe() {
        return isSafe;
    }

    /** The request has done nothing that its rollback leaves, and its response asks the client to send it again. */
    public void decline() {
        declined = true;
    }

    public boolean isDeclined() {
        return declined;
    }

    public boolean needsClaim() {
        return defers && registrar.claims() != null;
    }

    /** Why the cluster has refused the claim, or null. */
    public AssentException refusal() {
        return refusal;
    }

    /** Whether only the caller's transaction can undo a step of this request. */
    public boolean hasParentSteps() {
        return hasParentSteps;
    }

    /** Whether the caller may commit although this request rolls back, so that the cluster must learn that at once. */
    public boolean mayBeRepeated() {
        return declined || !xid.equals(invitation.xid());
    }

    /** The request follows the redirect of one that has voted with work, so its response stands for both. */
    public void markFollowsVote() {
        followsVote = true;
    }

    public boolean followsVote() {
        return followsVote;
    }

    /**
     * The value of {@code Assent-Begun}.
     *
     * @param hasCalledStep a step that has failed before its registration must prevent the caller's commit too
     */
    public String formatBegun(boolean hasCalledStep) {
        return registrar.formatBegun(mayHaveBegun || followsVote || hasCalledStep);
    }

    /** The value of {@code Assent-Announced}, or null. A nested transaction is decided only by a delegation. */
    public String formatAnnounced() {
        return registrar.isConfirmed() && !mayHaveBegun && !followsVote ? registrar.query().branch() : null;
    }

    /** The handler has forwarded the request with its header, and a step of that service has taken its xid. */
    public void recordForwardedStep() {
        registrar.setClaims(null);
        hasParentSteps = true;
    }

    /** Makes the cluster refuse a repetition of the request, unless a step has done so. */
    void claim() {
        if (needsClaim()) {
            register(Map.of("branch", xid));
        }
    }

    public JsonNode begin(long timeoutMs) {
        mayHaveBegun = true;
        claim();
        if (!registrar.isKnown() || registrar.claims() != null) { // only a branch carries the claims, labels and timeout
            register(Map.of("branch", StepTransactions.makeBranch()));
        } else if (!defers && !invitation.incarnation().isEmpty() && !invitation.incarnation().equals(
                client.get("/transaction/status/" + Xids.encode(invitation.parent())).path("incarnation").asText())) {
            // An xid with an incarnation can recur: after its retention, and in another namespace or cluster.
            throw new AssentException("TXN_NOT_FOUND", "another transaction has the caller's xid", null);
        }
        for (int attempt = 1;; attempt++) {
            JsonNode response = client.post("/transaction/begin", Map.of("xid", xid, "parent", invitation.parent(),
                    "mode", "XA", "timeoutMs", timeoutMs));
            if (response.path("created").asBoolean()) {
                begun = response;
                return response;
            } else if (defers || attempt == ATTEMPTS_MAX || !response.path("reason").asText().equals(DECLINED)) {
                throw new AssentException("EXISTS", "transaction " + xid + " exists and is " + response.path("status").asText(),
                        null);
            }
            xid = Invitation.deriveXid(xid);
        }
    }

    /** Before the vote. A caller that has given up its header, and sends the request with a new one, has claimed that xid. */
    public void claimRepetition() {
        if (!xid.equals(invitation.xid())) {
            register(Map.of("branch", invitation.xid()));
        }
    }

    JsonNode registerStep(Map<String, Object> step, long limitNanos) {
        try {
            JsonNode response = register(step, limitNanos);
            hasParentSteps = true;
            return response;
        } catch (OutcomeUnknownException e) {
            hasParentSteps = true;
            throw e;
        }
    }

    private void register(Map<String, Object> branch) {
        register(branch, Registrar.NO_LIMIT);
    }

    private JsonNode register(Map<String, Object> branch, long limitNanos) {
        try {
            return registrar.register(branch, invitation.timeoutMs(), limitNanos);
        } catch (AssentException e) {
            refusal = defers && !needsClaim() ? null : e;
            throw e;
        }
    }
}
