package assent.jta.diagnostics;

import assent.client.AssentException;
import assent.jta.DoubtfulWork;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.util.Collection;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Decides which kinds of doubtful work the settings refuse. A finding that passes is logged only at the level DEBUG. */
public final class DoubtPolicy {
    private static final System.Logger LOG = System.getLogger("assent.diagnostics");

    private volatile Supplier<Collection<DoubtfulWork>> intended = Set::of;
    private volatile Set<DoubtfulWork> refused = Set.of();
    private volatile boolean refusesAll;
    /** Makes the commit of the thread's transaction fail. Null without {@code assent.strict=pedantic}. */
    private volatile Consumer<AssentException> refuser;

    /** What makes a check refuse. {@code pedantic} includes all three. They are fixed, because programs work with them. */
    public enum Refusal { BY_ALL, IF_LISTED, BY_PEDANTIC }

    public void setIntended(Supplier<Collection<DoubtfulWork>> kinds) {
        intended = kinds;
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
        return !intended.get().contains(kind) && switch (refusal) {
            case BY_ALL -> refusesAll || refused.contains(kind);
            case IF_LISTED -> isPedantic() || refused.contains(kind);
            case BY_PEDANTIC -> isPedantic();
        };
    }

    public void refuseCommitIfPedantic(String explanation) {
        if (isPedantic()) {
            refuser.accept(new AssentException("CONFLICT", explanation, null));
        }
    }

    /** A method takes part in the transaction of a step, a callback or an effect. {@code method} may be null. */
    public void checkIsolation(String method, int declared, int actual) {
        if (declared != actual && declared != Connection.TRANSACTION_READ_UNCOMMITTED) {
            doubtCommit(DoubtfulWork.LOCKS, "the isolation level of " + (method != null ? method : "a method") + " does "
                    + "not apply, because it takes part in the transaction of a step or of the guard. Declare it on the step, "
                    + "or on a method that calls a static method of Guard, or lock the rows");
        }
    }

    /** Whether an expensive check has a purpose. */
    public boolean needs(DoubtfulWork kind, Refusal refusal) {
        return refuses(kind, refusal) || LOG.isLoggable(Level.DEBUG);
    }

    public boolean needsPedanticChecks() {
        return isPedantic() || LOG.isLoggable(Level.DEBUG);
    }

    /** For work that a rollback of the thread's transaction undoes. With {@code assent.strict=pedantic}, its commit fails. */
    public void doubtCommit(DoubtfulWork kind, String reason) {
        if (!intended.get().contains(kind)) {
            logFinding(kind.explain(reason));
            refuseCommitIfPedantic(kind.explain(reason));
        }
    }

    /** Throws {@link AssentException} if the work is to be refused. */
    public void report(DoubtfulWork kind, Refusal refusal, String reason) {
        if (refuses(kind, refusal)) {
            throw new AssentException("CONFLICT", kind.explain(reason), null);
        } else if (!intended.get().contains(kind)) {
            logFinding(kind.explain(reason));
        }
    }

    public static void logFinding(String finding) {
        LOG.log(Level.DEBUG, "A stricter setting may refuse this: {0}", finding);
    }
}
