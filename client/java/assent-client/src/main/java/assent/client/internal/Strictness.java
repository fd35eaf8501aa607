package assent.client.internal;

import java.util.Locale;

/** Not part of the API. The values of {@code assent.strict}. */
public enum Strictness {
    FALSE, TRUE, ALL, PEDANTIC;

    /** Accepts Spring's spellings of a boolean. */
    public static Strictness parse(String value) {
        return switch (value.trim().toLowerCase(Locale.ROOT)) {
            case "", "false", "off", "no", "0" -> FALSE;
            case "true", "on", "yes", "1" -> TRUE;
            case "all" -> ALL;
            case "pedantic" -> PEDANTIC;
            default -> throw new IllegalArgumentException("assent.strict must be false, true, all or pedantic, not '" + value
                    + "'");
        };
    }
}
