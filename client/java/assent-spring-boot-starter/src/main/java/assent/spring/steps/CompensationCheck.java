package assent.spring.steps;

import assent.client.Call;
import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.StepTransactions.Changes;
import java.sql.Connection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import org.springframework.jdbc.core.JdbcTemplate;

/**
 * Warns of a callback whose changes do not fit its step's. A step leaves the tables that it has written in the token of its
 * guard row. That costs a round trip, so a process does it only for the first calls of each step with each set of tables.
 */
final class CompensationCheck {
    private static final int CALLS_MAX = 1000;
    private static final long IS_KNOWN = Changes.ALL + 1;
    /** The token of a step whose compensation takes the result, which may tell it of any table, if the step has only read. */
    private static final long HAS_ONLY_READ = 2;

    private final Map<List<Object>, Integer> calls = new ConcurrentHashMap<>();
    /** By a step's name, the tables that any of its calls have written, and those of the steps that it has called. */
    private final Map<String, Long> ownTables = new ConcurrentHashMap<>();
    private final Map<String, Long> innerTables = new ConcurrentHashMap<>();
    /** By a step's name and token, the tables in which each of those calls has updated or deleted rows, but inserted none. */
    private final Map<List<Object>, List<String>> modifiedTables = new ConcurrentHashMap<>();

    /** Call it after the step's last statement, when its method has returned. {@code outer} has called it, or is null. */
    void recordStep(BoundStep step, StepMethod outer, String xid, String branch, Changes changes) {
        if (changes.written() != Changes.ALL) {
            ownTables.merge(step.method.name, changes.written(), (left, right) -> left | right);
            if (outer != null) {
                innerTables.merge(outer.name, changes.written(), (left, right) -> left | right);
            }
        }
        long token = step.method.cancel.takesResult() ? changes.hasOnlyRead() ? HAS_ONLY_READ : 0
                : changes.written() != Changes.ALL ? IS_KNOWN | changes.written() : 0;
        if (token != 0 && calls.merge(List.of(step.method.name, token), 1,
                (count, one) -> Math.min(count, CALLS_MAX) + one) <= CALLS_MAX) {
            modifiedTables.merge(List.of(step.method.name, token), changes.onlyModified().stream().sorted().toList(),
                    (earlier, now) -> earlier.stream().filter(now::contains).toList());
            run(step, jdbc -> jdbc.update("update assent_branch set token = ? where xid = ? and branch = ?", token, xid, branch));
        }
    }

    /**
     * Call it before a callback whose step has committed. Returns the token for {@link #checkCallback}. A confirm reads it only
     * if a try of its step has only read in this process.
     */
    long prepareCallback(BoundStep step, Call call, Doubts.Call doubt) {
        boolean needsToken = doubt.compensates() || calls.containsKey(List.<Object>of(step.method.name, HAS_ONLY_READ));
        long token = !needsToken ? 0 : run(step, jdbc -> jdbc.queryForList(
                "select token from assent_branch where xid = ? and branch = ?", Long.class, call.xid(), call.branch())
                .stream().findFirst().orElse(0L)); // the connection's character set may lack a character of the xid
        token = doubt.compensates() || token == HAS_ONLY_READ ? token : 0;
        doubt.setExpectsChange(token > IS_KNOWN);
        return token;
    }

    /** Call it after the last statement of a callback whose step has committed. */
    void checkCallback(BoundStep step, Call call, long token, Changes changes, Doubts.Call doubt) {
        if (changes.written() == 0 && changes.missedRows()) {
            doubt.setExpectsChange(false); // one warning is enough
            doubt.warn("its " + call.op() + " has matched no row, but counts as done. Throw or return false to have it repeated");
        } else if (changes.written() != 0 && changes.written() != Changes.ALL) {
            long ofStep = innerTables.getOrDefault(step.method.name, 0L) // it may well insert into a table of its own
                    | ((changes.written() & token) == 0 ? ownTables.getOrDefault(step.method.name, 0L) : 0);
            if (token == IS_KNOWN || token > IS_KNOWN && ((changes.modified() | changes.written() & ofStep) & ~token) != 0
                    && !hasTrigger(step, token)) {
                doubt.warn("its compensation changes a table that the step has not written. If the step has declined, it must "
                        + "throw. The steps and listed services that it calls are undone without its compensation");
            } else if (token == HAS_ONLY_READ && !doubt.compensates()) {
                doubt.warnOfEmptyTry();
            } else if (token == HAS_ONLY_READ && changes.modified() != 0) {
                doubt.warnUnlessRefused(DoubtfulWork.EMPTY_ACTIONS, "it has only read, but its compensation changes rows. If the "
                        + "step has declined or found its work done, throw, or say so in its result");
            } else if (changes.missedUpdates() != 0) {
                doubt.warnUnlessRefused(DoubtfulWork.EMPTY_ACTIONS,
                        "an UPDATE of its " + call.op() + " has matched no row, but that counts as done. Throw or "
                        + "return false to have it repeated");
            } else if (token > IS_KNOWN && (changes.written() & token) != 0) { // otherwise it undoes the step in another way
                checkOmissions(step, token, changes, doubt);
            }
        }
    }

    /** Inserted rows may be meant to stay, as those of an audit log are. A trigger may undo the others. */
    private void checkOmissions(BoundStep step, long token, Changes changes, Doubts.Call doubt) {
        List<String> omitted = modifiedTables.getOrDefault(List.<Object>of(step.method.name, token), List.of()).stream()
                .filter(table -> !changes.mayHaveWritten(table)).toList();
        if (!omitted.isEmpty() && !hasTrigger(step, changes.written())) {
            doubt.logOnce("its compensation does not write the table " + omitted.get(0) + ", in which the step has updated or "
                    + "deleted rows, so that change stays after the rollback");
        }
    }

    /** Through a trigger on one of these tables, the step may have written any other. Those of AT do not count. */
    private static boolean hasTrigger(BoundStep step, long tables) {
        return run(step, jdbc -> jdbc.queryForList("select event_object_table from information_schema.triggers where "
                + "trigger_name not like 'assent%' and coalesce(action_statement, '') not like '% assent_at.%'",
                String.class)).stream().anyMatch(table -> (Changes.hashTable(table) & tables) != 0);
    }

    /** The guard row has declared PostgreSQL's fence, so these statements need not use {@code execute()}. */
    private static <T> T run(BoundStep step, Function<JdbcTemplate, T> work) {
        JdbcTemplate jdbc = new JdbcTemplate(step.dataSource);
        return jdbc.execute((Connection ignored) -> OwnSql.GUARD.run(() -> work.apply(jdbc)));
    }
}
