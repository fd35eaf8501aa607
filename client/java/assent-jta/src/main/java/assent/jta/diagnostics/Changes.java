package assent.jta.diagnostics;

import assent.jta.internal.Jdbc;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;

/**
 * An estimate from the SQL of a step or callback, in which each table has one bit.
 *
 * @param modified the tables in which it has updated or deleted rows
 * @param missedRows whether an update or deletion has matched no row
 * @param missedUpdates the tables in which an update has matched no row, and no insert has followed
 * @param hasOnlyRead whether it has run queries, but neither a write nor an evident call of a function
 * @param tables by the name of each written table
 * @param statements those that may have written
 */
public record Changes(long written, long modified, boolean missedRows, long missedUpdates, boolean hasOnlyRead,
        Map<String, RowCounts> tables, Set<String> statements) {
    public static final long ALL = (1L << 61) - 1;

    /** The bit of a table without its schema. */
    public static long hashTable(String table) {
        return findBit(computeChecksum(table));
    }

    /** From 1 to 488. It determines the table's bit. */
    public static int computeChecksum(String table) {
        return 1 + Math.floorMod(table.toLowerCase(Locale.ROOT).hashCode(), 8 * 61);
    }

    public static long findBit(int checksum) {
        return 1L << (checksum - 1) % 61;
    }

    /** The rows that it has updated or deleted, or the largest number if a function may have changed any. */
    public long countModified() {
        return written == ALL ? Long.MAX_VALUE
                : tables.values().stream().mapToLong(rows -> rows.updated() + rows.deleted()).sum();
    }

    /** A statement may write any table that it names. */
    public boolean mayHaveWritten(Predicate<String> table) {
        return statements.stream().flatMap(sql -> Jdbc.listWords(sql).stream()).anyMatch(table);
    }
}
