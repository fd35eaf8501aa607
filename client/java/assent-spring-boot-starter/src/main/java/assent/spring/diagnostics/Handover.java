package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.client.internal.Synchronizations;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.diagnostics.JtaChecks;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A transaction that has handed work to other threads. Their writes fail it if it is that of a step. A step that has committed
 * lets them pass, because its compensation will assume that they have happened.
 */
public final class Handover implements WorkerWrites.Origin, TransactionSynchronization {
    private static final int OPEN = -2;
    private static final int ENDING = -1;
    private static final String MISSED_WRITES = "a joined request hands work to another thread, whose statements cannot see what "
            + "the request has written, even in a method that has ended. Do that work on the request's thread";

    /** Null for an effect of the guard in a local transaction. */
    private final JtaChecks checks;
    private final boolean isStep;
    /** In the end, one of Spring's {@code STATUS_} constants. */
    private int status = OPEN;
    /** Why a worker's write was refused, or null. */
    private String refusal;
    /** Whether it is a joined request that had written when it handed work over, and whether that has run a statement. */
    private boolean hadWritten;
    private boolean missedWrites;

    /** The origin of a scheduler's task. It may be meant to outlive its call, so only {@code assent.refused} refuses it. */
    record Scheduled(Handover call) implements WorkerWrites.Origin {
        @Override
        public boolean isOpen() {
            return call.isOpen();
        }

        @Override
        public boolean permitsWrites() {
            return call.checks == null || !call.checks.doubts.refuses(DoubtfulWork.SEPARATE_WRITES, Refusal.IF_LISTED);
        }

        @Override
        public boolean refusesWrites() {
            return call.refusesWrites();
        }

        @Override
        public void noteRefusal(String reason) {
            call.noteRefusal(reason);
        }
    }

    private Handover(JtaChecks checks, boolean failsSteps) {
        this.checks = checks;
        this.isStep = failsSteps && checks != null && checks.jta.isInStep();
    }

    /** That of the thread's transaction, or null if Spring does not know the transaction. */
    public static Handover find(JtaChecks checks, boolean failsSteps) {
        return !TransactionSynchronizationManager.isSynchronizationActive() ? null
                : Synchronizations.obtain(Handover.class, any -> true, () -> new Handover(checks, failsSteps)).noteTask();
    }

    private synchronized Handover noteTask() {
        hadWritten |= checks != null && checks.jta.isJoined() && checks.jta.hasChangedRows();
        return this;
    }

    @Override
    public synchronized void noteStatement() {
        missedWrites |= hadWritten;
    }

    @Override
    public synchronized void beforeCommit(boolean readOnly) {
        if (missedWrites) {
            checks.reportLateCommit(MISSED_WRITES);
        }
    }

    @Override
    public synchronized boolean isOpen() {
        return status == OPEN;
    }

    @Override
    public synchronized boolean refusesWrites() {
        return isStep && (status == OPEN || status == STATUS_ROLLED_BACK || refusal != null);
    }

    @Override
    public synchronized void noteRefusal(String reason) {
        refusal = refusesWrites() ? reason : null;
    }

    @Override
    public synchronized void beforeCompletion() {
        status = ENDING;
        if (checks != null && refusal != null) {
            checks.jta.markForRollback(new AssentException("CONFLICT", refusal, null));
        }
    }

    @Override
    public synchronized void afterCompletion(int outcome) {
        status = outcome;
    }
}
