package assent.jta.internal;

import assent.client.AssentException;
import assent.jta.DoubtfulWork;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.util.Collection;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

/** Not part of the API. Decides whether doubtful work passes, causes one warning or is refused. */
public final class DoubtPolicy {
    /**
     * What makes a check refuse. {@code assent.strict=pedantic} includes the first three. The checks of each setting are fixed,
     * because programs work with it.
     */
    public enum Refusal { BY_ALL, IF_LISTED, BY_PEDANTIC, NEVER }

    /** The remedy for a write that must outlast a rollback. */
    public static final String KEEP_WRITE =
            "Write what must stay in a method with REQUIRES_NEW, and add separate-writes to assent.intended";

    private final System.Logger log;
    private final Set<String> warned = ConcurrentHashMap.newKeySet();
    private volatile Set<DoubtfulWork> intended = Set.of();
    private volatile Set<DoubtfulWork> refused = Set.of();
    private volatile boolean refusesAll;
    /** Makes the commit of the thread's transaction fail. Null without {@code assent.strict=pedantic}. */
    private volatile Consumer<AssentException> refuser;

    public DoubtPolicy(System.Logger log) {
        this.log = log;
    }

    public void setIntended(Collection<DoubtfulWork> kinds) {
        intended = Set.copyOf(kinds);
    }

    public void setRefused(Collection<DoubtfulWork> kinds, boolean all) {
        refused = Set.copyOf(kinds);
        refusesAll = all;
    }

    public void setRefuser(Consumer<AssentException> commitRefuser) {
        refuser = commitRefuser;
    }

    public boolean isPedantic() {
        return refuser != null;
    }

    public boolean refuses(DoubtfulWork kind, Refusal refusal) {
        return !intended.contains(kind) && switch (refusal) {
            case BY_ALL -> refusesAll || refused.contains(kind);
            case IF_LISTED -> isPedantic() || refused.contains(kind);
            case BY_PEDANTIC -> isPedantic();
            case NEVER -> false;
        };
    }

    /** For work that a rollback of the thread's transaction undoes. With {@code assent.strict=pedantic}, its commit fails. */
    public void doubtCommit(DoubtfulWork kind, String reason) {
        warn(kind, Refusal.BY_PEDANTIC, reason);
        if (refuses(kind, Refusal.BY_PEDANTIC)) {
            refuseCommitIfPedantic(kind.explain(reason));
        }
    }

    public void refuseCommitIfPedantic(String explanation) {
        if (isPedantic()) {
            refuser.accept(new AssentException("CONFLICT", explanation, null));
        }
    }

    /** Throws {@link AssentException} if the work is to be refused. */
    public void report(DoubtfulWork kind, Refusal refusal, String reason) {
        if (refuses(kind, refusal)) {
            throw new AssentException("CONFLICT", kind.explain(reason), null);
        }
        warn(kind, refusal, reason);
    }

    public void warnOfFailedRequest(int status) {
        warn(DoubtfulWork.FAILED_REQUESTS, "a request has committed a transaction across databases, services or "
                + "steps, but responds with the status " + status + ". Only an exception that leaves the transactional method "
                + "rolls it back, not a returned error");
    }

    /** A method takes part in the transaction of a step, a callback or an effect. {@code method} may be null. */
    public void checkIsolation(String method, int declared, int actual) {
        if (declared != actual && declared != Connection.TRANSACTION_READ_UNCOMMITTED) {
            doubtCommit(DoubtfulWork.LOCKS, "the isolation level of " + (method != null ? method : "a method") + " does "
                    + "not apply, because it takes part in the transaction of a step or of the guard. Declare it on the step, "
                    + "or on a method that calls a static method of Guard, or lock the rows");
        }
    }

    /** For work that no setting refuses. */
    public void warn(DoubtfulWork kind, String reason) {
        warn(kind, Refusal.NEVER, reason);
    }

    /** For work that it is too late to refuse. */
    public void warn(DoubtfulWork kind, Refusal refusal, String reason) {
        if (!intended.contains(kind) && warned.add(reason)) {
            log.log(Level.WARNING, "This may be a mistake" + switch (refusal) {
                case BY_ALL -> ", which assent.strict=all refuses";
                case IF_LISTED -> ", which assent.refused=" + kind.formatName() + " refuses";
                case BY_PEDANTIC, NEVER -> "";
            } + ": {0}", kind.explain(reason));
        }
    }
}
