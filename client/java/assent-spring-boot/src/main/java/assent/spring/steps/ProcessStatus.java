package assent.spring.steps;

import java.time.Instant;
import java.util.List;
import java.util.Set;

/**
 * The state of a process at the time of one response. A text that does not apply is empty.
 *
 * @param <R> the type of its result
 * @param status {@code ACTIVE} until it is decided, and at its end {@code COMMITTED} or {@code ROLLED_BACK}
 * @param outcome such as {@code HEURISTIC}, if an operator must look at it
 * @param result null until the function has returned, and if an operator has finished the process
 * @param journal the calls, waits and sleeps that have ended
 * @param current the one that is open, or null
 * @param reason why it is rolled back
 * @param error the last failure that the cluster has retried
 */
public record ProcessStatus<R>(String status, String outcome, R result, List<Position> journal, Position current, String reason,
        String error) {
    private static final Set<String> ENDED = Set.of("COMMITTED", "ROLLED_BACK", "STOPPED");

    /**
     * One operation of the function.
     *
     * @param kind {@code call}, {@code wait}, {@code sleep} or {@code commit}
     * @param outcome {@code result}, {@code failure}, {@code signal}, {@code timeout} or {@code done}; empty while it is open
     * @param time that of the outcome, or the deadline of an open wait or sleep; or null
     */
    public record Position(String kind, String name, String outcome, Instant time) {
    }

    public boolean hasEnded() {
        return ENDED.contains(status);
    }
}
