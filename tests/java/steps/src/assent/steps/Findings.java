package assent.steps;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.Logger;

/** What the diagnostics have found but not refused. One service can so show what each check finds under any setting. */
final class Findings {
    private static final Logger LOG = Logger.getLogger("assent.diagnostics");

    private Findings() {
    }

    static List<String> collect(Shop.Code work) {
        return collect("", work);
    }

    /** The different ones that contain this text. */
    static List<String> collect(String text, Shop.Code work) {
        List<String> findings = new CopyOnWriteArrayList<>();
        LOG.setLevel(Level.FINE);
        LOG.setFilter(entry -> entry.getLevel() != Level.FINE || !findings.add("" + entry.getParameters()[0]));
        try {
            Shop.run(work);
        } finally {
            LOG.setFilter(null);
            LOG.setLevel(null);
        }
        return findings.stream().filter(each -> each.contains(text)).distinct().toList();
    }
}
