package assent.jta.diagnostics;

import java.util.Arrays;

/**
 * The rows that statements have written in one table, as the server has counted them.
 *
 * @param isExact false if a statement had no count, and so stands for one row
 */
public record RowCounts(long inserted, long updated, long deleted, long largestUpdate, boolean isExact) {
    /** {@code result} is what a statement or a batch has returned. */
    public static RowCounts countRows(boolean inserts, boolean deletes, Object result) {
        long[] counts = result instanceof int[] batch ? Arrays.stream(batch).asLongStream().toArray()
                : result instanceof long[] batch ? batch : new long[] {result instanceof Number count ? count.longValue() : -1};
        boolean isExact = Arrays.stream(counts).allMatch(count -> count >= 0);
        long rows = isExact ? Arrays.stream(counts).sum() : 1;
        return inserts ? new RowCounts(rows, 0, 0, 0, isExact) : deletes ? new RowCounts(0, 0, rows, 0, isExact)
                : new RowCounts(0, rows, 0, Arrays.stream(counts).max().orElse(0), isExact);
    }

    public RowCounts addCounts(RowCounts other) {
        return new RowCounts(inserted + other.inserted, updated + other.updated, deleted + other.deleted,
                Math.max(largestUpdate, other.largestUpdate), isExact && other.isExact);
    }

    public long countWritten() {
        return inserted + updated + deleted;
    }
}
