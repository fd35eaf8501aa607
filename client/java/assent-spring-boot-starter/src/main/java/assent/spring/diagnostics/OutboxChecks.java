package assent.spring.diagnostics;

import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.TransactionFacts;
import assent.jta.internal.engine.GlobalTransaction;
import assent.spring.diagnostics.jpa.OutboxLocks;
import assent.spring.internal.BootClasses;
import assent.spring.internal.outbox.OutboxObserver;
import java.nio.ByteBuffer;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.Set;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Checks the transactions that send messages, and their payloads. */
final class OutboxChecks implements OutboxObserver {
    private final DoubtPolicy doubts;
    private final PayloadCheck payloads;
    private final boolean checksLocks;
    /** The transactions within which another has begun. */
    private final ThreadLocal<Set<Messages>> suspended = ThreadLocal.withInitial(HashSet::new);

    OutboxChecks(DoubtPolicy doubts, boolean checksLocks) {
        this.doubts = doubts;
        this.payloads = new PayloadCheck(doubts);
        this.checksLocks = checksLocks && BootClasses.HAS_HIBERNATE;
    }

    @Override
    public void checkPayload(Object payload, String json) {
        if (doubts.needs(DoubtfulWork.PAYLOADS, DoubtPolicy.Refusal.BY_PEDANTIC)) {
            payloads.check(payload, json);
        }
    }

    @Override
    public Sender watchTransaction(DataSource source, AssentJta jta) {
        if (jta == null && hasOtherTransaction(source)) {
            doubts.doubtCommit(DoubtfulWork.SEPARATE_WRITES, "a message is sent while another data source has a transaction, and "
                    + "is delivered even if that one rolls back. Use an outbox of that database");
        }
        Messages messages = new Messages(source, jta == null ? null : jta.currentTransaction());
        messages.scope.watchCommit(doubts, "a transaction with a message");
        TransactionSynchronizationManager.registerSynchronization(messages);
        return messages;
    }

    /** A data source that has only joined the synchronization keeps its auto-commit. */
    private static boolean hasOtherTransaction(DataSource dataSource) {
        Object own = TransactionSynchronizationManager.getResource(dataSource);
        try {
            for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
                if (resource != own && resource instanceof ConnectionHolder holder && holder.getConnectionHandle() != null
                        && !holder.getConnection().getAutoCommit() && !holder.getConnection().isReadOnly()) {
                    return true;
                }
            }
        } catch (SQLException e) { // its own transaction reports that
            return false;
        }
        return false;
    }

    private final class Messages implements Sender, TransactionSynchronization {
        private final DataSource source;
        /** Null outside JTA. */
        private final TransactionFacts facts;
        private final LocalChecks scope = LocalChecks.find();
        private final Set<Object> keys = new HashSet<>();
        private OutboxLocks locks;

        Messages(DataSource source, GlobalTransaction transaction) {
            this.source = source;
            this.facts = transaction == null ? null : TransactionFacts.of(transaction);
        }

        @Override
        public Runnable noteMessage(Object key) {
            if (facts != null) {
                facts.hasMessage = true;
            }
            Object name = key instanceof byte[] bytes ? ByteBuffer.wrap(bytes.clone()) : String.valueOf(key);
            if (key != null && keys.add(name) && suspended.get().stream()
                    .anyMatch(outer -> outer != this && outer.source == source && outer.keys.contains(name))) {
                doubts.doubtCommit(DoubtfulWork.SEPARATE_WRITES, "a step or new transaction sends a message with a key that its "
                        + "caller has used. It commits first, so its message overtakes the caller's. Send both in steps, or "
                        + "both in the caller");
            }
            if (key != null && checksLocks) {
                locks = locks != null ? locks : new OutboxLocks(table -> scope.updatedTables.contains(table) || facts != null
                        && facts.listBranches().stream().anyMatch(branch -> branch.updatedTables.contains(table)));
                locks.addKey(key);
            }
            return locks == null ? null : locks::check;
        }

        @Override
        public void suspend() {
            suspended.get().add(this);
        }

        @Override
        public void resume() {
            suspended.get().remove(this);
        }

        @Override
        public void beforeCommit(boolean readOnly) {
            String failed = RunningMethods.findFailed();
            if (failed != null) {
                doubts.report(DoubtfulWork.CHECKED_EXCEPTIONS, DoubtPolicy.Refusal.IF_LISTED, failed + " has thrown a checked "
                        + "exception, but Spring commits its messages. Add rollbackFor or noRollbackFor to its @Transactional");
            }
            scope.checkErrors(doubts, "a transaction with a message");
            scope.checkIncrements(doubts);
            if (locks != null) {
                locks.collectEntries();
            }
        }

        @Override
        public void beforeCompletion() {
            keys.clear();
        }
    }
}
