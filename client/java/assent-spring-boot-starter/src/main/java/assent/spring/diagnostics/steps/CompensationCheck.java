package assent.spring.diagnostics.steps;

import assent.client.Call;
import assent.client.internal.OwnSql;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.Changes;
import assent.jta.diagnostics.Doubt;
import assent.spring.steps.StepMethod;
import java.sql.Connection;
import java.util.OptionalInt;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;

/**
 * Finds a callback whose changes do not fit its step's. A step leaves the tables that it has written in the token of its guard
 * row.
 */
final class CompensationCheck {
    /**
     * The token has a field for each table: its checksum, and a bit that says that rows were modified and none inserted. If its
     * lowest field is empty, it has one for each written row instead.
     */
    private static final int FIELDS = 6;
    private static final int FIELD_BITS = 10;
    private static final long HAS_FIELDS = 1L << FIELDS * FIELD_BITS;
    /** The token has only a bit for each table, because they are more. Earlier releases know only this layout. */
    private static final long IS_KNOWN = Changes.ALL + 1;
    /** The token of a step whose compensation takes the result, which may tell it of any table, if the step has only read. */
    private static final long HAS_ONLY_READ = 2;

    /** A step, and the data source of its guard rows. */
    record Target(StepMethod method, DataSource dataSource) {
    }

    private CompensationCheck() {
    }

    /** Call it after the step's last statement, when its method has returned. */
    static void recordStep(Target step, String xid, String branch, Changes changes) {
        boolean takesResult = step.method.cancel.takesResult();
        long token = changes.written() == Changes.ALL ? takesResult && changes.hasOnlyRead() ? HAS_ONLY_READ : 0
                : takesResult && (changes.tables().isEmpty() || changes.tables().size() > FIELDS) ? 0 : encodeTables(changes);
        if (token != 0) {
            run(step, jdbc -> jdbc.update("update assent_branch set token = ? where xid = ? and branch = ?", token, xid, branch));
        }
    }

    private static long encodeTables(Changes changes) {
        if (changes.tables().size() > FIELDS) {
            return IS_KNOWN | changes.written();
        }
        boolean byRow = changes.tables().values().stream()
                .mapToLong(rows -> rows.isExact() ? rows.countWritten() : FIELDS).sum() < FIELDS;
        return HAS_FIELDS | changes.tables().entrySet().stream()
                .flatMapToLong(table -> LongStream.range(0, byRow ? table.getValue().countWritten() : 1)
                        .map(row -> Changes.computeChecksum(table.getKey()) << 1 | (row < table.getValue().inserted() ? 0 : 1)))
                .sorted().reduce(0, (fields, field) -> fields << FIELD_BITS | field) << (byRow ? FIELD_BITS : 0);
    }

    private static long countFields(long token, int field) {
        return listFields(token).filter(each -> each == field).count();
    }

    private static IntStream listFields(long token) {
        return IntStream.range(0, token / HAS_FIELDS == 1 ? FIELDS : 0)
                .map(index -> (int) (token >> FIELD_BITS * index) & (1 << FIELD_BITS) - 1).filter(field -> field != 0);
    }

    /** A result may tell the compensation of any further table. */
    private static long convertToBits(Target step, long token) {
        return token / HAS_FIELDS != 1 ? token : step.method.cancel.takesResult() ? 0
                : listFields(token).mapToLong(field -> Changes.findBit(field >> 1)).reduce(IS_KNOWN, (bits, bit) -> bits | bit);
    }

    /** Call it before a callback whose step has committed. Returns the token for {@link #checkCallback}. */
    static long prepareCallback(Target step, Call call, Doubt doubt) {
        boolean needsToken = doubt.compensates || step.method.cancel.takesResult();
        long token = !needsToken ? 0 : run(step, jdbc -> jdbc.queryForList( // a plain query would take a snapshot
                "select token from assent_branch where xid = ? and branch = ? for update", Long.class, call.xid(), call.branch())
                .stream().findFirst().orElse(0L)); // the connection's character set may lack a character of the xid
        token = doubt.compensates || token == HAS_ONLY_READ ? token : 0;
        doubt.expectsChange = convertToBits(step, token) > IS_KNOWN;
        return token;
    }

    /** Call it after the last statement of a callback whose step has committed. */
    static void checkCallback(Target step, Call call, long stored, Changes changes, Doubt doubt) {
        long token = convertToBits(step, stored);
        if (stored % (1 << FIELD_BITS) == 0) {
            compareRows(stored, changes, doubt);
        }
        if (changes.written() == 0 && changes.missedRows()) {
            doubt.expectsChange = false; // one finding is enough
            doubt.warn("its " + call.op() + " has matched no row, but counts as done. Throw or return false to have it repeated");
        } else if (changes.written() != 0 && changes.written() != Changes.ALL) {
            if (token == IS_KNOWN || token > IS_KNOWN && (changes.modified() & ~token) != 0
                    && !hasTrigger(step, token)) {
                doubt.warn("its compensation changes a table that the step has not written. If the step has declined, it must "
                        + "throw. The steps and listed services that it calls are undone without its compensation");
            } else if (token == HAS_ONLY_READ && !doubt.compensates) {
                doubt.warnOfEmptyTry();
            } else if (token == HAS_ONLY_READ && changes.modified() != 0) {
                doubt.warnUnlessRefused(DoubtfulWork.EMPTY_ACTIONS, "it has only read, but its compensation changes rows. If the "
                        + "step has declined or found its work done, throw, or say so in its result");
            } else if (changes.missedUpdates() != 0) {
                doubt.warnUnlessRefused(DoubtfulWork.EMPTY_ACTIONS,
                        "an UPDATE of its " + call.op() + " has matched no row, but that counts as done. Throw or "
                        + "return false to have it repeated");
            } else if (listFields(stored).anyMatch(field -> (changes.written() & Changes.findBit(field >> 1)) != 0)) {
                checkOmissions(step, stored, changes, doubt); // without a table in common, it undoes the step in another way
            }
        }
    }

    /** A compensation may update one row several times, and replace the rows that it deletes. */
    private static void compareRows(long token, Changes changes, Doubt doubt) {
        changes.tables().forEach((table, rows) -> {
            long inserted = countFields(token, Changes.computeChecksum(table) << 1);
            long written = inserted + countFields(token, Changes.computeChecksum(table) << 1 | 1);
            boolean deletesMore = rows.deleted() > inserted && rows.inserted() == 0;
            if (written > 0 && rows.isExact() && (deletesMore || rows.largestUpdate() > written)) {
                doubt.doubtCommit("its compensation " + (deletesMore ? "deletes" : "updates") + " more rows of " + table
                        + " than the step has " + (deletesMore ? "inserted" : "written") + ", so it may undo the work of another "
                        + "transaction. Let the step return the keys of its own rows, and whether it has created them");
            }
        });
    }

    /** Inserted rows may be meant to stay, as those of an audit log are. A trigger may undo the others. */
    private static void checkOmissions(Target step, long token, Changes changes, Doubt doubt) {
        OptionalInt omitted = listFields(token).filter(field -> (field & 1) != 0 && countFields(token, field - 1) == 0)
                .map(field -> field >> 1)
                .filter(checksum -> !changes.mayHaveWritten(word -> Changes.computeChecksum(word) == checksum)).findFirst();
        if (omitted.isPresent() && !hasTrigger(step, changes.written())) {
            doubt.doubtCommit("its compensation does not write a table other than "
                    + String.join(" and ", changes.tables().keySet()) + ", in which the step has "
                    + "updated or deleted rows, so that change stays after the rollback");
        }
    }

    /** Through a trigger on one of these tables, the step may have written any other. Those of AT do not count. */
    private static boolean hasTrigger(Target step, long tables) {
        return run(step, jdbc -> jdbc.queryForList("select event_object_table from information_schema.triggers where "
                + "trigger_name not like 'assent%' and coalesce(action_statement, '') not like '% assent_at.%'",
                String.class)).stream().anyMatch(table -> (Changes.hashTable(table) & tables) != 0);
    }

    /** The guard row has declared PostgreSQL's fence, so these statements need not use {@code execute()}. */
    private static <T> T run(Target step, Function<JdbcTemplate, T> work) {
        JdbcTemplate jdbc = new JdbcTemplate(step.dataSource);
        return jdbc.execute((Connection ignored) -> OwnSql.GUARD.run(() -> work.apply(jdbc)));
    }
}
