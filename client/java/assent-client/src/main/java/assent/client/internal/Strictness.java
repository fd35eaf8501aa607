package assent.client.internal;

import java.util.Locale;

/** Not part of the API. The values of {@code assent.strict}. */
public enum Strictness {
    FALSE, TRUE, ALL;

    /** Accepts Spring's spellings of a boolean. */
    public static Strictness parse(String value) {
        return switch (value.trim().toLowerCase(Locale.ROOT)) {
            case "", "false", "off", "no", "0" -> FALSE;
            case "true", "on", "yes", "1" -> TRUE;
            case "all" -> ALL;
            default -> throw new IllegalArgumentException("assent.strict must be false, true or all, not '" + value + "'");
        };
    }
}
