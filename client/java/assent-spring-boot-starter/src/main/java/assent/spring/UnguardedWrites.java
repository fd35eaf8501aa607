package assent.spring;

import assent.client.AssentException;
import assent.client.internal.GuardScope;
import assent.client.internal.HandlerWatch;
import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.internal.WriteRule;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Compares a participant's writes with what its guard rows say, on any pool. It reads only the row counts of statements, so it
 * costs no round trip, and misses the write of a query's function.
 */
final class UnguardedWrites implements HandlerWatch.Factory {
    private static final System.Logger LOG = System.getLogger("assent.spring");

    private final AssentProperties properties;
    /** Makes a JTA transaction rollback-only, because the application may catch a refusal. */
    private final Consumer<SQLException> failTransaction;
    private final Set<String> warned = ConcurrentHashMap.newKeySet();
    /** The handlers that have written and then called the guard. Only the latter shows that the write is doubtful. */
    private final Set<String> earlyWriters = ConcurrentHashMap.newKeySet();

    UnguardedWrites(AssentProperties properties, Consumer<SQLException> failTransaction) {
        this.properties = properties;
        this.failTransaction = failTransaction;
    }

    @Override
    public HandlerWatch createWatch(String route, String op) {
        return new Handler(route, op);
    }

    boolean watchesThread() {
        return HandlerWatch.CURRENT.get() != HandlerWatch.NONE || GuardScope.isSuspended();
    }

    /** The rule for a statement of this thread, or null. */
    WriteRule findRule() {
        if (OwnSql.find() == OwnSql.GUARD) {
            return null;
        } else if (GuardScope.isSuspended()) {
            return new SeparateWrite("an effect of the guard writes outside its transaction, as with REQUIRES_NEW. That write "
                    + "stays after a failure, and a retry repeats it. Write it in the same transaction");
        }
        return HandlerWatch.CURRENT.get() instanceof Handler handler ? handler.findRule() : null;
    }

    private boolean refuses(DoubtfulWork kind) {
        return properties.refusesAllDoubts() && !properties.intended().contains(kind);
    }

    private void report(DoubtfulWork kind, String reason) {
        if (refuses(kind)) {
            throw new AssentException("CONFLICT", kind.explain(reason), null);
        } else if (!properties.intended().contains(kind) && warned.add(reason)) {
            LOG.log(Level.WARNING, "This may be a mistake, which assent.strict=all refuses: {0}", kind.explain(reason));
        }
    }

    private final class SeparateWrite implements WriteRule {
        private final String reason;

        SeparateWrite(String reason) {
            this.reason = reason;
        }

        @Override
        public boolean refusesWrites() {
            return refuses(DoubtfulWork.SEPARATE_WRITES);
        }

        @Override
        public SQLException refuseWrite(SQLException cause) {
            SQLException refusal = new SQLException(DoubtfulWork.SEPARATE_WRITES.explain(reason), "25000", cause);
            failTransaction.accept(refusal);
            return refusal;
        }

        @Override
        public void noteWrite() {
            report(DoubtfulWork.SEPARATE_WRITES, reason);
        }
    }

    /** One run of a handler. As a rule, it only notes writes. */
    private final class Handler implements HandlerWatch, WriteRule, TransactionSynchronization {
        private final String name;
        private final String op;
        private int openGuards;
        private boolean hasLeftGuard;
        /** Whether the application has run a statement and has changed a row. Its first guard resets both. */
        private boolean hasRun;
        private boolean hasWritten;
        private Runnable flush;

        Handler(String name, String op) {
            this.name = name;
            this.op = op;
        }

        WriteRule findRule() {
            hasRun = true;
            if (openGuards == 0 && (hasLeftGuard || earlyWriters.contains(name))) {
                return new SeparateWrite(explainOutsideWrite());
            }
            return hasWritten ? null : this;
        }

        private String explainOutsideWrite() {
            return "the handler of " + name + " writes before or after the guard. That write survives a refusal, and repeated "
                    + "and empty calls make it too. Move it into the effect";
        }

        @Override
        public void noteWrite() {
            hasWritten = true;
        }

        @Override
        public void enterGuard() {
            if (openGuards == 0 && !hasLeftGuard) {
                if (hasWritten) {
                    earlyWriters.add(name);
                    report(DoubtfulWork.SEPARATE_WRITES, explainOutsideWrite());
                }
                hasRun = false;
                hasWritten = false;
            }
            openGuards++;
        }

        @Override
        public void leaveGuard() {
            openGuards--;
            hasLeftGuard = true;
        }

        @Override
        public void prepareCommit(Runnable pending) {
            if (!hasWritten && (op.equals("action") || op.equals("try"))
                    && TransactionSynchronizationManager.isSynchronizationActive()) {
                flush = pending;
                TransactionSynchronizationManager.registerSynchronization(this);
            }
        }

        /** JPA writes only within the commit. A warning can wait for that, but a refusal cannot. */
        @Override
        public void beforeCommit(boolean readOnly) {
            if (refuses(DoubtfulWork.EMPTY_ACTIONS)) {
                flush.run();
                checkChanges();
            }
        }

        @Override
        public void afterCommit() {
            checkChanges();
        }

        private void checkChanges() {
            if (hasRun && !hasWritten) {
                report(DoubtfulWork.EMPTY_ACTIONS, "the " + op + " at " + name + " has changed no row, unless a "
                        + "function has, but counts as done, so a rollback runs its compensation. Decline with Guard.Refusal");
            }
        }
    }
}
