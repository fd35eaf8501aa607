package assent.client.internal.global;

import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The header {@code Assent-Written-Tables}, which spec/core-protocol.md specifies. */
public final class TableChecksums {
    /** As a table, it stands for all of its database. As a checksum, it stands for all of any database. */
    public static final String ANY = "*";
    private static final int CHECKSUMS_MAX = 200;
    private static final Pattern CHECKSUM = Pattern.compile("[0-9a-f]{8}|\\*");

    private TableChecksums() {
    }

    public static Set<String> parse(String header) {
        return header == null ? Set.of() : CHECKSUM.matcher(header).results().map(MatchResult::group).collect(Collectors.toSet());
    }

    /** Null if there are none. */
    public static String format(Set<String> checksums) {
        if (checksums.isEmpty()) {
            return null;
        }
        return checksums.size() > CHECKSUMS_MAX || checksums.contains(ANY) ? ANY : String.join(",", checksums);
    }
}
