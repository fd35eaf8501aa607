package assent.jta.internal;

import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;

/** Not part of the API. The tables in which an update or a delete has matched rows, and so has locked them. */
public final class UpdatedTables {
    private final Set<String> tables = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);

    /** {@code result} is what a statement has returned, such as its count of rows. */
    public void noteResult(String sql, Object result) {
        if (sql != null && result instanceof Number count && count.longValue() > 0) {
            Matcher target = Jdbc.TARGET.matcher(sql);
            if (target.lookingAt() && target.group(1) == null) {
                tables.add(target.group(2));
            }
        }
    }

    public boolean contains(String table) {
        return tables.contains(table);
    }
}
