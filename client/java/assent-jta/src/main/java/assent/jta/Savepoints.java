package assent.jta;

import assent.jta.internal.Jdbc;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The savepoints of one branch. A step commits by itself, so a rollback to a savepoint that precedes it cannot undo it. */
final class Savepoints {
    private static final Pattern COMMAND = Pattern.compile(Jdbc.LEADING
            + "(?:savepoint|(?:(release)|(rollback)(?:\\s+(?:work|transaction))?\\s+to)(?:\\s+savepoint\\b)?)\\b\\s*+"
            + "(?:\"([^\"]*+)\"|`([^`]*+)`|([^\\s;]*+))");

    /** Those that were set after the first step, oldest first. Any other precedes all steps. */
    private final List<Mark> marks = new ArrayList<>();

    private record Mark(String name, int stepCount) {
    }

    /** Call it before each statement, with the number of steps so far. Returns whether it rolls back past a step. */
    boolean crossesStep(String sql, int stepCount) {
        if (stepCount == 0 || sql == null) {
            return false;
        }
        Matcher command = COMMAND.matcher(sql);
        for (int start : sql.indexOf(';') < 0 ? List.of(0) : Scripts.findStatements(sql)) {
            if (!command.region(start, sql.length()).lookingAt()) {
                continue;
            }
            String name = command.group(command.group(3) != null ? 3 : command.group(4) != null ? 4 : 5).toLowerCase(Locale.ROOT);
            int index = marks.stream().map(Mark::name).toList().lastIndexOf(name);
            if (command.group(1) != null) {
                marks.subList(Math.max(index, 0), marks.size()).clear();
            } else if (command.group(2) == null) {
                marks.add(new Mark(name, stepCount));
            } else if (index < 0 || marks.get(index).stepCount != stepCount) {
                return true;
            } else {
                marks.subList(index + 1, marks.size()).clear();
            }
        }
        return false;
    }
}
