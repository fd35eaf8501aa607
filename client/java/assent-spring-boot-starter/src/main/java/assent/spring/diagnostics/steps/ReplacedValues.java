package assent.spring.diagnostics.steps;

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
 * The fields that a step or callback has changed through entities. It finds a compensation that does not move a number back by
 * the step's amount, or that restores an old value or deletes a row over a later change. One that applies the inverse change
 * arrives at the old value only if nothing came between.
 */
final class ReplacedValues {
    /** The value of a field before its row is inserted, and after it is deleted. */
    static final Object NO_ROW = new Object();
    private static final int RECORDS_MAX = 32;
    private static final int CHANGES_MAX = 1000;
    private static final Set<Class<?>> NUMBERS =
            Set.of(Short.class, Integer.class, Long.class, BigInteger.class, BigDecimal.class);
    private static final Set<Class<?>> EXACT_TYPES = Set.of(Boolean.class, String.class, LocalDate.class, UUID.class);
    /** The difference of a counter, which may be meant to stay. */
    private static final String COUNT = "+1";
    /** Its numbers are codes, whose differences mean nothing. */
    private static final Pattern STATUS = Pattern.compile("(?i)(?:status|state)\\w*$");

    /** Operators can read the records, so they have keyed checksums. */
    private final UnaryOperator<String> signer;
    private final Map<Cell, Change> changes = new LinkedHashMap<>();
    private long rows;

    /** {@code field} includes the name of the entity. */
    record Cell(String field, Object id) {
    }

    private record Change(Object before, Object after) {
        /** Null unless both are numbers. */
        BigDecimal findDifference() {
            return !isNumber(before) || !isNumber(after) ? null
                    : new BigDecimal(after.toString()).subtract(new BigDecimal(before.toString()));
        }

        /** Whether the new value lies halfway between two that the column can hold. */
        boolean endsInHalf() {
            return before instanceof BigDecimal old && after instanceof BigDecimal value
                    && value.movePointRight(old.scale()).remainder(BigDecimal.ONE).abs().compareTo(new BigDecimal("0.5")) == 0;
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

    /** Hibernate updates or deletes a row. */
    void noteRow() {
        rows++;
    }

    /** For each value that a step has replaced, the one that it has left; and for each number, the difference. */
    Map<String, String> listRecords() {
        Map<String, String> records = new HashMap<>();
        changes.forEach((cell, change) -> {
            if (records.size() < RECORDS_MAX && isComparable(change) && isStoredExactly(change)) {
                records.put(signValue(cell, change.before), signValue(cell, change.after));
                if (change.findDifference() != null && !STATUS.matcher(cell.field).find()) {
                    records.put(nameCell(cell), signDifference(cell, change.findDifference()));
                }
            }
        });
        return records;
    }

    /** Call it after a confirm, with the {@code records} of its step. {@code reporter} gets each finding. */
    void checkConfirm(Map<String, String> records, Consumer<String> reporter) {
        changes.forEach((cell, change) -> {
            if (repeatsStep(records, cell, change)) {
                reporter.accept("its confirm repeats the step's change of " + cell.field + ". Make that change in only one");
            }
        });
    }

    /** The same for a compensation, which has updated or deleted {@code modifiedRows} rows, also with SQL. */
    void checkCompensation(Map<String, String> records, long modifiedRows, Consumer<String> reporter) {
        Map<String, String> omitted = new HashMap<>(records);
        boolean hasReversed = false;
        for (Map.Entry<Cell, Change> each : changes.entrySet()) {
            Cell cell = each.getKey();
            Change change = each.getValue();
            if (!isComparable(change)) {
                continue;
            }
            String moved = omitted.remove(nameCell(cell));
            String undone = change.findDifference() == null ? null : signDifference(cell, change.findDifference().negate());
            String left = records.get(signValue(cell, change.after));
            if (left != null && !left.equals(signValue(cell, change.before))
                    && (change.after != NO_ROW || isNumber(change.before) && !formatValue(change.before).equals("0"))) {
                reporter.accept("its compensation discards a later change of " + cell.field + " by restoring its old value or "
                        + "deleting its row. Apply the inverse change, or first check that the row has the step's value");
            } else if (change.endsInHalf()) {
                reporter.accept("its compensation gives " + cell.field + " more decimals than its column has, and rounding "
                        + "a half is not symmetric. Round the amount in the step and its compensation");
            } else if (repeatsStep(records, cell, change)) {
                reporter.accept("its compensation repeats the step's change of " + cell.field + " instead of reversing it");
            } else if (moved != null && moved.equals(undone)) {
                hasReversed = true;
            } else if (moved != null && undone != null && moved.charAt(0) == undone.charAt(0) && isStoredExactly(change)) {
                reporter.accept("its compensation moves " + cell.field + " back by another amount than the step has moved it. "
                        + "Let the step return the amount, and use that result");
            }
        }
        if (hasReversed && modifiedRows <= rows && changes.size() < CHANGES_MAX) { // otherwise it undoes the step in another way
            omitted.forEach((key, moved) -> {
                if (moved.startsWith("-")) { // an increase may be that of a statistic
                    reporter.accept("its compensation reverses one number, but does not give back what the step has taken from "
                            + key.split(" ")[0] + ". Reverse that too");
                }
            });
        }
    }

    private boolean repeatsStep(Map<String, String> records, Cell cell, Change change) {
        String moved = isComparable(change) && change.findDifference() != null ? records.get(nameCell(cell)) : null;
        return moved != null && !moved.equals(COUNT) && moved.equals(signDifference(cell, change.findDifference()));
    }

    private String nameCell(Cell cell) {
        return cell.field + " " + signValue(cell, true);
    }

    private String signDifference(Cell cell, BigDecimal difference) {
        return difference.compareTo(BigDecimal.ONE) == 0 ? COUNT
                : (difference.signum() > 0 ? "+" : "-") + signValue(cell, difference);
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
