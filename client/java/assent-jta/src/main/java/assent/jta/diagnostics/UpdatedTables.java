package assent.jta.diagnostics;

import assent.jta.internal.Jdbc;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;

/** Not part of the API. The tables in which an update or a delete has matched rows, and so has locked them. */
public final class UpdatedTables {
    private static final int UNREAD_MAX = 16;

    private final Set<String> tables = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    /** Few transactions ask, so a short one need not parse its statements. */
    private final List<String> unread = new ArrayList<>();

    /** {@code result} is what a statement has returned, such as its count of rows. */
    public void noteResult(String sql, Object result) {
        if (sql != null && result instanceof Number count && count.longValue() > 0) {
            unread.add(sql);
            if (unread.size() == UNREAD_MAX) {
                readStatements();
            }
        }
    }

    public boolean contains(String table) {
        readStatements();
        return tables.contains(table);
    }

    private void readStatements() {
        for (String sql : unread) {
            Matcher target = Jdbc.TARGET.matcher(sql);
            if (target.lookingAt() && target.group(1) == null) {
                tables.add(target.group(2));
            }
        }
        unread.clear();
    }
}
