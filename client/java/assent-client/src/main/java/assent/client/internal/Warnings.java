package assent.client.internal;

import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Not part of the API. For each logger, the warnings that a process logs once. */
public enum Warnings {
    CLIENT("assent.client"), JTA("assent.jta"), SPRING("assent.spring");

    private final System.Logger log;
    private final Set<String> logged = ConcurrentHashMap.newKeySet();

    Warnings(String logger) {
        log = System.getLogger(logger);
    }

    /** Once for each format, whatever its values are. */
    public void logOnce(String format, Object... values) {
        if (logged.add(format)) {
            log.log(Level.WARNING, format, values);
        }
    }
}
