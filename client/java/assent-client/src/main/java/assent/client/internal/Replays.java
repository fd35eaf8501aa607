package assent.client.internal;

import java.util.regex.Pattern;

/** Not part of the API. MariaDB's driver can repeat a transaction on a new connection, and ignores its new results. */
public final class Replays {
    private static final Pattern OPTION = Pattern.compile("(?i)[?&]transactionReplay(?:=true|=1|=)?(?:&|$)");

    private Replays() {
    }

    /** {@code url} is that of a connection's metadata, and may be null. */
    public static void check(String url) {
        if (url != null && OPTION.matcher(url).find()) {
            Warnings.CLIENT.logOnce("A connection has the option transactionReplay, so after its loss the driver may run a "
                    + "committed branch or a guarded call again. Remove that option");
        }
    }
}
