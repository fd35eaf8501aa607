package assent.spring.steps;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.LocalDate;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/**
 * The fields that a step or its compensation has changed through entities. It finds a compensation that moves a number by another
 * amount, or that restores an old value or deletes a row over a later change. One that applies the inverse change arrives at the
 * old value only if nothing came between.
 */
final class ReplacedValues {
    /** The value of a field before its row is inserted, and after it is deleted. */
    static final Object NO_ROW = new Object();
    private static final int RECORDS_MAX = 32;
    private static final int CHANGES_MAX = 1000;
    private static final Set<Class<?>> NUMBERS =
            Set.of(Short.class, Integer.class, Long.class, BigInteger.class, BigDecimal.class);
    private static final Set<Class<?>> EXACT_TYPES = Set.of(Boolean.class, String.class, LocalDate.class, UUID.class);
    /** Its numbers are codes, whose differences mean nothing. */
    private static final Pattern STATUS = Pattern.compile("(?i)(?:status|state)\\w*$");

    /** Operators can read the records, so they have keyed checksums. */
    private final UnaryOperator<String> signer;
    private final Map<Cell, Change> changes = new LinkedHashMap<>();

    /** {@code field} includes the name of the entity. */
    record Cell(String field, Object id) {
    }

    private record Change(Object before, Object after) {
        /** Null unless both are numbers. */
        BigDecimal findDifference() {
            return !isNumber(before) || !isNumber(after) ? null
                    : new BigDecimal(after.toString()).subtract(new BigDecimal(before.toString()));
        }
    }

    ReplacedValues(UnaryOperator<String> signer) {
        this.signer = signer;
    }

    void noteChange(Cell cell, Object before, Object after) {
        if (changes.size() < CHANGES_MAX || changes.containsKey(cell)) {
            changes.merge(cell, new Change(before, after), (first, last) -> new Change(first.before, last.after));
        }
    }

    /** For each value that a step has replaced, the one that it has left; and for each number's direction, the difference. */
    Map<String, String> listRecords() {
        Map<String, String> records = new HashMap<>();
        changes.forEach((cell, change) -> {
            if (records.size() < RECORDS_MAX && isComparable(change) && isStoredExactly(change)) {
                records.put(signValue(cell, change.before), signValue(cell, change.after));
                BigDecimal difference = change.findDifference();
                if (difference != null && !STATUS.matcher(cell.field).find()) {
                    records.put(signValue(cell, difference.signum() > 0), signValue(cell, difference));
                }
            }
        });
        return records;
    }

    /** After the compensation of the step that has left {@code records}. {@code reporter} gets each finding. */
    void compareRecords(Map<String, String> records, Consumer<String> reporter) {
        changes.forEach((cell, change) -> {
            if (!isComparable(change)) {
                return;
            }
            BigDecimal difference = change.findDifference();
            if (differs(records.get(signValue(cell, change.after)), cell, change.before)
                    && (change.after != NO_ROW || isNumber(change.before) && !formatValue(change.before).equals("0"))) {
                reporter.accept("its compensation discards a later change of " + cell.field + " by restoring its old value or "
                        + "deleting its row. Apply the inverse change, or first check that the row has the step's value");
            } else if (difference != null && isStoredExactly(change)
                    && differs(records.get(signValue(cell, difference.signum() < 0)), cell, difference.negate())) {
                reporter.accept("its compensation moves " + cell.field + " back by another amount than the step has moved it. "
                        + "Let the step return the amount, and use that result");
            }
        });
    }

    private boolean differs(String record, Cell cell, Object value) {
        return record != null && !record.equals(signValue(cell, value));
    }

    private String signValue(Cell cell, Object value) {
        return signer.apply(cell.field + "\n" + cell.id + "\n" + formatValue(value)).substring(0, 8);
    }

    private static boolean isComparable(Change change) {
        String before = formatValue(change.before);
        String after = formatValue(change.after);
        return before != null && after != null && !before.equals(after);
    }

    /** The old value shows the column's scale. Of a new row, only whole amounts count, because a status may go on. */
    private static boolean isStoredExactly(Change change) {
        int scale = change.before instanceof BigDecimal old ? old.scale() : 0;
        return isNumber(change.after) ? new BigDecimal(formatValue(change.after)).scale() <= scale : change.before != NO_ROW;
    }

    /** Null for a type whose values a database may round. CHAR adds spaces. */
    private static String formatValue(Object value) {
        if (isNumber(value)) {
            return new BigDecimal(value.toString()).stripTrailingZeros().toString();
        } else if (value == null || value == NO_ROW) {
            return value == null ? "null" : "no row";
        }
        return value instanceof Enum<?> constant ? constant.name()
                : EXACT_TYPES.contains(value.getClass()) ? "'" + value.toString().stripTrailing() : null;
    }

    private static boolean isNumber(Object value) {
        return value != null && NUMBERS.contains(value.getClass());
    }
}
