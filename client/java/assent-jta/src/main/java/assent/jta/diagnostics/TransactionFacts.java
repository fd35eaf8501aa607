package assent.jta.diagnostics;

import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.TableWatch;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** What the diagnostics know about one transaction. */
public final class TransactionFacts {
    /** Null unless it is that of a step or callback whose method runs. */
    public volatile Doubt doubt;
    public boolean hasMessage;
    /** It is that of a joined request whose method may change data. */
    public boolean isChangingRequest;
    /** Whether it had entities when it called a step. Their changes may reach any database later. */
    public volatile boolean holdsEntities;
    /** Null unless it is a joined request whose framework reports its route and its transactional methods. */
    public Supplier<String> route;
    /** They do not throw. */
    public final List<Runnable> commitChecks = new ArrayList<>();
    /** Refuses doubtful work, or is null. */
    public volatile Runnable lastCheck;
    /** What its steps have done in the databases that it may use itself. */
    final List<StepChecks.Use> stepUses = new ArrayList<>();
    /** The tables in which one of its steps has locked rows, but has written none. */
    final Set<StepChecks.Table> releasedLocks = new HashSet<>();
    /** The authorities of the services whose votes had such tables. */
    final Set<String> writtenServices = new HashSet<>();
    /** Whether that request has used a cache that knows nothing of transactions. */
    boolean usesCache;
    /** The resources at which a step has run since its own last statement that may have generated an id. */
    final Set<Resource> stepResources = new HashSet<>();
    final AtCheck atCheck = new AtCheck();
    private final GlobalTransaction transaction;
    /** How often an outermost transactional method of its request has begun or ended, and whether one is running. */
    public int boundaries;
    public boolean isInMethod;
    /** How many transactions would have run its statements if it had not joined, and how many precede its final queries. */
    private int localTransactions;
    private int transactionsBeforeQueries;
    private int countedBoundary;
    private boolean hasLeftHandler;
    /** The count of boundaries at the last statement within a method, or 0. */
    private int lastMethod;

    private TransactionFacts(GlobalTransaction transaction) {
        this.transaction = transaction;
    }

    public static TransactionFacts of(GlobalTransaction transaction) {
        if (transaction.delegate.getResource(TransactionFacts.class) == null) {
            transaction.delegate.putResource(TransactionFacts.class, new TransactionFacts(transaction));
        }
        return (TransactionFacts) transaction.delegate.getResource(TransactionFacts.class);
    }

    public List<BranchChecks> listBranches() {
        return transaction.listTableWatches().stream().filter(BranchChecks.class::isInstance).map(BranchChecks.class::cast)
                .toList();
    }

    /** After the step with this doubt has committed: the tables that it has written at PostgreSQL. */
    public Set<String> listWrittenTables(Doubt ofStep) {
        return stepUses.stream().filter(use -> use.doubt() == ofStep).flatMap(use -> use.tables().entrySet().stream())
                .filter(Map.Entry::getValue).map(table -> table.getKey().substring(table.getKey().indexOf('.') + 1))
                .collect(Collectors.toSet());
    }

    public void noteBoundary(boolean entersMethod) {
        boundaries++;
        isInMethod = entersMethod;
    }

    /** That count for the running statement. Hibernate checks the optimistic locks of a method only within the commit. */
    int findBoundary() {
        return transaction.isCompleting && lastMethod > 0 ? lastMethod : boundaries;
    }

    /** Outside a method, each statement would have committed by itself. */
    void countStatement(boolean onlyReads) {
        if (hasLeftHandler || transaction.isCompleting && lastMethod > 0) {
            return;
        }
        localTransactions += isInMethod && countedBoundary == boundaries ? 0 : 1;
        transactionsBeforeQueries = onlyReads ? transactionsBeforeQueries : localTransactions;
        countedBoundary = boundaries;
        lastMethod = isInMethod ? boundaries : lastMethod;
    }

    /** The handler begins or ends. The statements of the filters around it cannot be part of its method, and do not count. */
    public void noteHandler(boolean begins) {
        hasLeftHandler = !begins;
        if (begins) {
            localTransactions = 0;
            transactionsBeforeQueries = 0;
        }
    }

    /** The queries after the last write do not count. If no statement has evidently written, any of them may have. */
    int countLocalTransactions() {
        return transaction.listTableWatches().stream().anyMatch(TableWatch::hasChangedRows)
                ? transactionsBeforeQueries : localTransactions;
    }

    public String describeRequest() {
        return route == null ? "a joined request" : "the joined request " + route.get();
    }
}
