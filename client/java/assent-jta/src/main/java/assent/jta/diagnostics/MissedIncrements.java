package assent.jta.diagnostics;

import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import java.util.Arrays;
import java.util.Locale;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Not part of the API. Reads from the counts of statements which updates have matched rows. It keeps the tables in which one
 * such as {@code balance = balance - 30} has matched none or failed.
 */
public final class MissedIncrements {
    /** Its groups are the column and the sign. */
    public static final Pattern INCREMENT = Pattern.compile("\\b(\\w++)[`\"]?\\s*=\\s*\\(?(?:\\w+\\.)?[`\"]?\\1[`\"]?\\s*([-+])");
    private static final String FAILED = "an update that adds to or subtracts from a row of %s has failed, but the other work "
            + "commits. Let its exception pass, unless the update was repeated";
    private static final String MISSED = "an update has added to or subtracted from no row of %s, but the other work commits. "
            + "Check the number of rows, and throw";

    private final Set<String> tables = new TreeSet<>();
    private final Set<String> failed = new TreeSet<>();

    /** {@code result} is a statement's count of rows, the counts of a batch, or null after an error. */
    public void noteResult(String sql, Object result) {
        boolean hasMissed = result == null || result instanceof Number count && count.longValue() == 0
                || result instanceof int[] counts && Arrays.stream(counts).anyMatch(each -> each == 0);
        if (sql == null || !hasMissed && tables.isEmpty()) {
            return;
        }
        String text = sql.toLowerCase(Locale.ROOT);
        Matcher target = Jdbc.TARGET.matcher(text);
        if (!target.lookingAt()) {
            return;
        }
        if (target.group(1) != null && result != null) { // the update was the first half of an upsert
            tables.remove(target.group(2));
        } else if (hasMissed && INCREMENT.matcher(text).find()) {
            (result == null ? failed : tables).add(target.group(2));
        }
    }

    /** Adds the table in which an update or a delete has matched rows, and so has locked them. */
    public static void noteUpdate(String sql, Object result, Set<String> updatedTables) {
        Matcher target = Jdbc.TARGET.matcher(String.valueOf(sql));
        if (result instanceof Number count && count.longValue() > 0 && target.lookingAt() && target.group(1) == null) {
            updatedTables.add(target.group(2));
        }
    }

    public boolean isEmpty() {
        return tables.isEmpty() && failed.isEmpty();
    }

    /** Call it if other work commits. Throws if that is to be refused. */
    public void report(DoubtPolicy doubts, DoubtfulWork kind) {
        failed.forEach(table -> doubts.doubtCommit(kind, FAILED.formatted(table)));
        tables.forEach(table -> doubts.report(kind, DoubtPolicy.Refusal.IF_LISTED, MISSED.formatted(table)));
    }

    /** The same where only {@code assent.strict=pedantic} may refuse it. */
    public void doubtCommit(DoubtPolicy doubts, DoubtfulWork kind) {
        failed.forEach(table -> doubts.doubtCommit(kind, FAILED.formatted(table)));
        tables.forEach(table -> doubts.doubtCommit(kind, MISSED.formatted(table)));
    }
}
