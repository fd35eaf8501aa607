package assent.jta.internal;

import assent.client.AssentException;
import assent.jta.DoubtfulWork;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.util.Collection;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Not part of the API. Decides whether doubtful work passes, causes one warning or is refused. */
public final class DoubtPolicy {
    /** What makes a check refuse. The checks of {@code assent.strict=all} are fixed, because programs work with that setting. */
    public enum Refusal { BY_ALL, IF_LISTED, NEVER }

    /** The remedy for a write that must outlast a rollback. */
    public static final String KEEP_WRITE =
            "Write what must stay in a method with REQUIRES_NEW, and add separate-writes to assent.intended";

    private final System.Logger log;
    private final Set<String> warned = ConcurrentHashMap.newKeySet();
    private volatile Set<DoubtfulWork> intended = Set.of();
    private volatile Set<DoubtfulWork> refused = Set.of();
    private volatile boolean refusesAll;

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

    public boolean refuses(DoubtfulWork kind, Refusal refusal) {
        return refusal != Refusal.NEVER && !intended.contains(kind)
                && (refused.contains(kind) || refusesAll && refusal == Refusal.BY_ALL);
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
            warn(DoubtfulWork.LOCKS, "the isolation level of " + (method != null ? method : "a method") + " does "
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
                case NEVER -> "";
            } + ": {0}", kind.explain(reason));
        }
    }
}
