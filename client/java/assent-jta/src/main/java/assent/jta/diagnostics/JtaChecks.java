package assent.jta.diagnostics;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.DoubtPolicy.Refusal;
import assent.jta.internal.Jdbc;
import assent.jta.internal.WriteRule;
import assent.jta.internal.cluster.Children;
import assent.jta.internal.engine.Branch;
import assent.jta.internal.engine.Diagnostics;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.Session;
import assent.jta.internal.engine.TableWatch;
import java.sql.SQLException;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** The diagnostics of one transaction manager. The starter extends them with those that need Spring. */
public class JtaChecks implements Diagnostics {
    private static final int GENERATOR_FRAMES = 40;
    private static final String DECLARATION = ". If the work is correct, set assent.propagation.unseen-writes=allow";
    /** The outermost transaction of a guard, step or callback that this thread has suspended. */
    private final ThreadLocal<GlobalTransaction> effects = new ThreadLocal<>();
    public final AssentJta jta;
    public final DoubtPolicy doubts;
    final UnseenWrites unseen;
    /** Whether the application has caches that know nothing of transactions, and whose use is not reported. */
    protected volatile boolean hasUnseenCache;

    /** For a manager without the starter. */
    public JtaChecks(AssentJta jta) {
        this(jta, new DoubtPolicy());
    }

    protected JtaChecks(AssentJta jta, DoubtPolicy doubts) {
        this.jta = jta;
        this.doubts = doubts;
        this.unseen = new UnseenWrites(jta, this);
        doubts.setIntended(jta::intendedWork);
    }

    /** Those of the thread's transaction, which must exist. */
    public TransactionFacts facts() {
        return TransactionFacts.of(jta.requireTransaction());
    }

    /** For work that {@code assent.strict=all} refuses. {@code unseen-writes=allow} declares it too. */
    public void reportDoubt(DoubtfulWork kind, String reason) {
        if (!jta.allowsUnseenWrites) {
            report(kind, Refusal.BY_ALL, reason);
        }
    }

    void reportRequest(DoubtfulWork kind, GlobalTransaction request, String reason) {
        reportDoubt(kind, TransactionFacts.of(request).describeRequest() + " " + reason);
    }

    public void reportListedDoubt(DoubtfulWork kind, String reason) {
        report(kind, Refusal.IF_LISTED, reason);
    }

    /** For work of a joined request that {@code unseen-writes=refuse} refuses. */
    public void reportLateCommit(String reason) {
        if (jta.refusesUnseenWrites || !jta.allowsUnseenWrites && jta.framework.refusesAllDoubts()) {
            throw failRequest(new AssentException("CONFLICT", reason + DECLARATION, null));
        } else if (!jta.allowsUnseenWrites) {
            Supplier<String> route = jta.requests.get() == null ? null : TransactionFacts.of(jta.requests.get()).route;
            DoubtPolicy.logFinding(reason + (route == null ? "" : " (route: " + route.get() + ")") + DECLARATION);
        }
    }

    private void report(DoubtfulWork kind, Refusal refusal, String reason) {
        try {
            doubts.report(kind, refusal, reason);
        } catch (AssentException e) {
            jta.markForRollback(e); // the application may catch the exception
            throw failRequest(e);
        }
    }

    private AssentException failRequest(AssentException refusal) {
        if (jta.requests.get() != null) { // its handler may hide the exception of work that has suspended it
            jta.requests.get().markForRollback(refusal);
        }
        return refusal;
    }

    /** Passes on those of the thread's step or callback, in the database of its guard row, after the last flush. */
    public void inspectChanges(Consumer<Changes> inspector) {
        jta.runAfterFlush(() -> {
            BranchChecks branch = facts().listBranches().stream().findFirst().orElse(null);
            if (branch != null && !branch.isAborted()) { // the commit names that cause
                inspector.accept(branch.getChanges());
            }
        });
    }

    /** The thread uses a cache that knows nothing of transactions. */
    public void noteCacheUse() {
        if (jta.requests.get() != null) {
            TransactionFacts.of(jta.requests.get()).usesCache = true;
        }
    }

    @Override
    public void report(Finding finding, String subject) {
        switch (finding) {
            case REFUSED_COMMIT -> reportDoubt(DoubtfulWork.REFUSED_COMMITS, "the application has tried to commit at " + subject
                    + " within a JTA transaction. That was refused, but Spring commits the work so far if a checked exception "
                    + "ends the method. Remove that commit, or call its code, such as MySQLMaxValueIncrementer, with "
                    + "NOT_SUPPORTED");
            case CROSSED_SAVEPOINT -> doubts.doubtCommit(DoubtfulWork.CAUGHT_ERRORS, "a rollback to a savepoint at " + subject
                    + " cannot undo the write to another database that followed that savepoint. Set a savepoint in each "
                    + "database, and roll back to both");
            case UNSAFE_ORDER -> reportDoubt(DoubtfulWork.LOCKS, "a transaction reads and writes each of " + subject + " while "
                    + "it holds locks in another. One of them commits first, so the next holder of its locks misses the other "
                    + "writes. Lock each row in its own database, with SELECT FOR UPDATE");
            case BRIEF_LOCK -> reportLateCommit("a joined request takes a lock at " + subject + " that ends before its caller "
                    + "commits, so the lock's next holder misses its writes. Use SELECT FOR UPDATE in the database that the "
                    + "request writes");
            case MAPPER_CACHE -> reportListedDoubt(DoubtfulWork.CACHES, "a joined request writes, but MyBatis's second-level "
                    + "cache does not wait for the commit, so others may fill it with the old rows. Do not cache what joined "
                    + "requests change");
            case CHANGED_ASSOCIATION -> doubts.doubtCommit(DoubtfulWork.CLOSED_SESSIONS, "a joined request has changed an "
                    + "association of a " + subject + " between its @Transactional methods. The next one writes all changes, "
                    + "even unsaved ones. Make the handler one method, or detach the entity");
            case ROUTED_UPDATE -> doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a detached " + subject + " updates a row of another "
                    + "database than its own, because a router has changed its target");
            default -> doubts.report(DoubtfulWork.SEPARATE_WRITES, Refusal.BY_ALL, "an effect of a guard on another pool writes "
                    + "to a pool of assent. That work commits before the guard rows, so a crash can repeat it");
        }
    }

    @Override
    public TableWatch watchBranch(Pool.Lease lease) {
        return new BranchChecks(this, lease);
    }

    @Override
    public void noteBegin(GlobalTransaction transaction) {
        TransactionFacts.of(transaction);
    }

    @Override
    public WriteRule prepareStatement(Pool pool, Session session, boolean isInBranch, String sql) throws SQLException {
        checkEffect(jta.activeTransaction(), sql);
        if (!isInBranch) {
            unseen.checkAlone(pool, session, sql);
            AtCheck.noteAutoCommit(sql);
        }
        return null;
    }

    @Override
    public void checkRequest(boolean isSafe, String service) {
        unseen.checkRequest(jta.callingTransaction(), service);
        if (!isSafe && jta.isInStep() && jta.callingTransaction() == null && facts().doubt != null) {
            facts().doubt.noteOutsideCall(service.replaceFirst(".*@", ""));
        }
    }

    @Override
    public void noteRemoteWrite(GlobalTransaction caller, String service) {
        unseen.noteRemoteWrite(caller, service);
    }

    @Override
    public void checkVotes(GlobalTransaction transaction, List<Branch> writers) throws SQLException {
        TransactionFacts facts = TransactionFacts.of(transaction);
        Children children = transaction.completion.children;
        facts.atCheck.verify(this, facts.listBranches(), transaction.completion);
        boolean isGlobal = children.hasWrites() || children.hasAnyStep()
                || (writers.size() > 1 || transaction.completion.spansServices())
                && writers.stream().anyMatch(branch -> branch.lease == null || branch.lease.tables.hasChangedRows());
        for (BranchChecks branch : facts.listBranches()) {
            if (isGlobal) {
                branch.increments.report(doubts, DoubtfulWork.EMPTY_ACTIONS);
            } else if (facts.hasMessage) {
                branch.increments.doubtCommit(doubts, DoubtfulWork.EMPTY_EFFECTS);
            }
        }
    }

    /** After a write that no rollback undoes, a refusal would cause the loss that it is meant to prevent. */
    @Override
    public void checkDecision(GlobalTransaction transaction) {
        TransactionFacts facts = TransactionFacts.of(transaction);
        facts.commitChecks.forEach(Runnable::run);
        if (facts.lastCheck != null && transaction.completion.children.outsideWrite == null) {
            facts.lastCheck.run();
        }
    }

    @Override
    public void noteSuspension(GlobalTransaction transaction) {
        if (transaction != null && (transaction.isOfGuard || transaction.completion.step != null)
                && (effects.get() == null || !effects.get().isActive())) {
            effects.set(transaction);
        }
    }

    @Override
    public void noteResumption(Object transaction) {
        if (effects.get() == transaction) {
            effects.remove();
        }
    }

    /** Call it before each statement. {@code transaction} may be null. A guard or step within another has rows of its own. */
    private void checkEffect(GlobalTransaction transaction, String sql) {
        GlobalTransaction effect = effects.get();
        if (effect == null || !effect.isActive() || OwnSql.find() != null || !Jdbc.startsWithWrite(sql)
                || transaction != null && (transaction.isOfGuard || transaction.completion.step != null) || isAllocatingIds()) {
            return;
        }
        try {
            reportDoubt(DoubtfulWork.SEPARATE_WRITES, (effect.isOfGuard ? "an effect of the guard" : "a step or its callback")
                    + " writes outside its transaction, as with REQUIRES_NEW. That write stays after a failure, and a retry "
                    + "repeats it. Write it in the same transaction");
        } catch (AssentException e) { // the application may catch the exception
            effect.markForRollback(e);
            throw e;
        }
    }

    /** Hibernate takes ids from a table in a transaction of its own. Like those of a sequence, they need no rollback. */
    static boolean isAllocatingIds() {
        return Jdbc.isCalledBy(GENERATOR_FRAMES, frame -> frame.getClassName().startsWith("org.hibernate.id.enhanced.Table"));
    }
}
