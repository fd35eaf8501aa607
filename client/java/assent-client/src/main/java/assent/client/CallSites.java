package assent.client;

import assent.client.Guard.Verdict;
import assent.client.internal.GuardEntry;
import java.lang.StackWalker.StackFrame;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/** Remembers where the application has entered the guard for recent calls. A true repetition enters it at the same place. */
final class CallSites {
    private static final System.Logger LOG = System.getLogger("assent.client");
    private static final int CALLS_MAX = 4096;
    private static final Pattern PROXIES = Pattern.compile("assent\\.client\\.|java\\.|jdk\\.|kotlin\\.|.*\\$\\$"
            + "|org\\.springframework\\.(?:aop|cglib|jdbc|transaction)\\.");
    private static final Pattern DISPATCHERS = Pattern.compile("assent\\.(?:jta|spring)\\.|jakarta\\.|com\\.rabbitmq\\."
            + "|io\\.grpc\\.|org\\.(?:apache|glassfish|quartz|springframework)\\.");
    private static final Set<String> WARNED = ConcurrentHashMap.newKeySet();
    /** A call has several sites if it has work in several databases. */
    private static final Map<List<String>, Set<String>> SITES = new LinkedHashMap<>() {
        @Override
        protected boolean removeEldestEntry(Map.Entry<List<String>, Set<String>> eldest) {
            return size() > CALLS_MAX;
        }
    };

    private CallSites() {
    }

    /** Call it after the guard rows have been written. Returns {@code verdict}. */
    static Verdict noteEntry(Call call, Verdict verdict) {
        List<StackFrame> frames = StackWalker.getInstance().walk(all -> all
                .filter(frame -> !PROXIES.matcher(frame.getClassName()).lookingAt()).limit(2).toList());
        if (!frames.isEmpty() && !frames.get(0).getClassName().startsWith("assent.spring.steps.")) { // it has its own checks
            // The method with the guard may be a helper, so its caller counts too.
            int depth = DISPATCHERS.matcher(frames.get(frames.size() - 1).getClassName()).lookingAt() ? 1 : 2;
            List<String> methods = frames.stream().limit(depth).map(GuardEntry::nameMethod).toList();
            String site = methods.get(0) + ":" + frames.get(0).getLineNumber()
                    + (methods.size() > 1 ? " for " + methods.get(1) : "");
            GuardEntry entry = new GuardEntry(call, verdict == Verdict.RUN, methods, compareSite(call, verdict, site));
            if (!LocalTransaction.passToStarter(entry) && entry.mistake() != null && WARNED.add(entry.mistake())) {
                LOG.log(Level.WARNING, "This may be a mistake: {0}", entry.mistake());
            }
        }
        return verdict;
    }

    /** Describes a repetition at a new site, and otherwise returns null. */
    private static synchronized String compareSite(Call call, Verdict verdict, String site) {
        List<String> key = List.of(call.namespace(), call.xid(), call.incarnation(), call.branch(), call.op());
        if (verdict == Verdict.RUN) {
            SITES.computeIfAbsent(key, same -> new HashSet<>(2)).add(site);
        }
        Set<String> sites = SITES.get(key);
        return verdict != Verdict.DUPLICATE || sites == null || sites.contains(site) ? null
                : "the guard skips the work at " + site + ", because " + String.join(" and ", sites) + " has handled the same "
                + (GuardEntry.isDelivery(call) ? "message under the same name. Give each consumer a name of its own"
                        : "call. Do all work of a call in one effect");
    }
}
