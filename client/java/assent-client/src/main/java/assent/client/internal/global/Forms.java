package assent.client.internal.global;

import java.lang.System.Logger.Level;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;

/** Reads the headers that are encoded as a form. */
final class Forms {
    private Forms() {
    }

    /** Leaves out the fields that are malformed. {@code form} may be null. */
    static Map<String, String> parse(String form) {
        Map<String, String> fields = new HashMap<>();
        for (String field : form == null ? new String[0] : form.split("&")) {
            String[] pair = field.split("=", 2);
            try {
                if (pair.length == 2) {
                    fields.put(pair[0], URLDecoder.decode(pair[1], StandardCharsets.UTF_8));
                }
            } catch (IllegalArgumentException e) {
                ClusterTransaction.LOG.log(Level.DEBUG, "A header has a malformed field", e);
            }
        }
        return fields;
    }
}
