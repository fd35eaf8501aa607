package assent.client.internal;

import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Not part of the API. The texts of the application's errors, which the cluster stores and shows to operators. */
public final class ErrorTexts {
    private static final int CAUSES_MAX = 100;
    /** How the servers quote the value that they have refused. */
    private static final Pattern VALUE =
            Pattern.compile("(?s)(?<=entry |value: )'.*'(?= for )|(?<=value |: )[\"'].*[\"'](?= is out of |$)");
    /** The drivers add the refused row, and sometimes the statement, in lines with such labels. */
    private static final Pattern DETAILS = Pattern.compile("(?s)\\R\\s*(?:Detail|Hint|Where|Position|Query is):.*|\\R  .*");

    private ErrorTexts() {
    }

    /** The error itself and its causes, the innermost last. */
    private static List<Throwable> listCauses(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(CAUSES_MAX).toList();
    }

    /** The error itself or the first of its causes that has one of these types, or null. */
    public static Throwable findCause(Throwable error, Class<?>... types) {
        return listCauses(error).stream().filter(each -> Stream.of(types).anyMatch(type -> type.isInstance(each))).findFirst()
                .orElse(null);
    }

    /** The message of the error and that of its innermost cause, without the parameters of a statement. */
    public static String describe(Throwable error) {
        List<Throwable> causes = listCauses(error);
        // The frameworks' exceptions around that of the driver quote the statement, or all that the driver says.
        Throwable outer = causes.reversed().stream().filter(SQLException.class::isInstance).findFirst().orElse(error);
        String text = readMessage(outer);
        String innermost = readMessage(causes.getLast());
        return text.contains(innermost) ? text : text + ": " + innermost;
    }

    /** The same after the name of its class, for an error that is a mistake in the code. */
    public static String describeWithClass(Throwable error) {
        String text = describe(error);
        return text.startsWith(error.getClass().getName()) ? text : error.getClass().getName() + ": " + text;
    }

    private static String readMessage(Throwable error) {
        String message = error.getMessage();
        if (message == null || message.isBlank()) {
            return error.getClass().getName();
        } else if (error instanceof SQLException sql) {
            String summary = DETAILS.matcher(message).replaceFirst("");
            return String.valueOf(sql.getSQLState()).matches("2[23]...") ? VALUE.matcher(summary).replaceAll("'?'") : summary;
        }
        return message;
    }
}
