package assent.client.propagation;

import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.FailedStep;
import assent.client.internal.global.Registrar;
import java.util.HashMap;
import java.util.Map;
import java.util.function.UnaryOperator;

/** What a response says about its request's part in the transaction. */
final class Report {
    private static final int FOUND = 302;
    private static final int NOT_MODIFIED = 304;

    private final int status;
    private final Map<String, String> values = new HashMap<>();
    /** A header that has different values, or null. */
    private String ambiguous;

    Report(int status, UnaryOperator<String> headers) {
        this.status = status;
        for (String name : HttpPropagation.REPORT_HEADERS) {
            String all = headers.apply(name);
            for (String each : all == null ? new String[0] : all.split(",")) {
                String earlier = values.put(name, each.strip());
                ambiguous = earlier == null || earlier.equals(each.strip()) ? ambiguous : name;
            }
        }
    }

    String vote() {
        return values.get(HttpPropagation.VOTE_HEADER);
    }

    String begun() {
        return values.get(HttpPropagation.BEGUN_HEADER);
    }

    String announced() {
        return values.get(HttpPropagation.ANNOUNCED_HEADER);
    }

    boolean hasRunStep() {
        return values.containsKey(HttpPropagation.RAN_STEP_HEADER);
    }

    boolean hasConfirms() {
        return values.containsKey(HttpPropagation.CONFIRMS_HEADER);
    }

    FailedStep failedStep() {
        return FailedStep.parse(values.get(HttpPropagation.FAILED_STEP_HEADER));
    }

    /** Django votes with a 302 after a valid form. */
    boolean permitsCommit(String id) {
        return (status / 100 == 2 || status >= FOUND && status <= NOT_MODIFIED) && (id + "=commit").equals(vote())
                && ambiguous == null && !values.containsKey(HttpPropagation.FAILED_STEP_HEADER);
    }

    /** Whether it may be the response to the request {@code id}. {@code query} is null unless that has announced one. */
    boolean concerns(String id, CallerQuery query) {
        return vote() != null ? vote().startsWith(id + "=") : query != null && query.branch().equals(announced());
    }

    /** Describes what cannot be true of the request {@code id}, or returns null. */
    String findContradiction(String id, CallerQuery query) {
        if (ambiguous != null) {
            return "different values of " + ambiguous;
        } else if (vote() != null && !vote().startsWith(id + "=")) {
            return "the vote of another request";
        } else if (announced() != null && (query == null || !query.branch().equals(announced()))) {
            return "the branch of another caller";
        } else if ((id + "=commit").equals(vote()) && !permitsCommit(id)) {
            return "a vote to commit despite a failure";
        }
        return hasRunStep() && Registrar.NOT_BEGUN.equals(begun()) ? "a step in a transaction that has not begun" : null;
    }
}
