package assent.client;

import assent.client.Guard.Verdict;
import assent.client.internal.GuardEntry;
import assent.client.internal.Warnings;
import java.lang.StackWalker.StackFrame;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Remembers how the application has entered the guard for recent calls. A true repetition enters it in the same way. */
final class CallSites {
    private static final int CALLS_MAX = 4096;
    private static final int STRIPES = 64;
    private static final int METHODS_MAX = 8;
    private static final Pattern SERIAL = Pattern.compile("\\$\\d+");
    private static final String[] PROXIES = {"assent.client.", "java.", "jdk.", "kotlin.", "org.springframework.aop.",
        "org.springframework.cglib.", "org.springframework.jdbc.", "org.springframework.transaction."};
    private static final String[] DISPATCHERS = {"assent.jta.", "assent.spring.", "jakarta.", "com.rabbitmq.", "io.grpc.",
        "org.apache.", "org.glassfish.", "org.junit.", "org.quartz.", "org.springframework."};
    private static final Map<String, String> UNDONE_OPERATIONS = Map.of("compensate", "action", "cancel", "try");
    /** Every call passes here. With one lock, a thread that loses its core would stop all others. */
    private static final List<Map<List<String>, First>> FIRSTS =
            Stream.generate(() -> CallSites.<First>createBoundedMap(CALLS_MAX / STRIPES)).limit(STRIPES).toList();
    /** By a message's id and a site. */
    private static final Map<List<String>, Call> DELIVERIES = createBoundedMap(CALLS_MAX);

    /** A call has several sites if it has work in several databases. {@code id} is the very object that was passed. */
    private record First(Set<String> sites, String id, int valuesHash, Set<Class<?>> effects) {
    }

    private CallSites() {
    }

    private static <T> Map<List<String>, T> createBoundedMap(int limit) {
        return new LinkedHashMap<>() {
            @Override
            protected boolean removeEldestEntry(Map.Entry<List<String>, T> eldest) {
                return size() > limit;
            }
        };
    }

    /**
     * Writes the guard rows, which say that the work is unfinished unless the transaction is {@code fenced}.
     *
     * @param effect null in a transaction of the application
     * @param requestHash that of an HTTP request's target and body, or 0
     */
    static Verdict enter(Call call, GuardRows rows, boolean fenced, Object effect, int requestHash) throws SQLException {
        boolean isDelivery = GuardEntry.isDelivery(call);
        List<StackFrame> frames = listCallers(isDelivery ? METHODS_MAX : 2);
        Verdict verdict = fenced ? rows.enter() : rows.enterUnfinished();
        if (isDelivery && verdict == Verdict.RUN) {
            new CallNote(rows, call).recordConsumer(hashCallers(frames));
        }
        if (frames.isEmpty() || frames.get(0).getClassName().startsWith("assent.spring.steps.")) { // it has its own checks
            return verdict;
        }
        List<String> methods = frames.stream().map(GuardEntry::nameMethod).toList();
        List<Object> values = new ArrayList<>(List.of(requestHash));
        // The method may be a helper, so its caller, its object and the functions that it was given count too.
        String site = methods.get(0) + ":" + frames.get(0).getLineNumber() + (methods.size() > 1 ? " for " + methods.get(1) : "")
                + (isDelivery && effect != null ? " with " + readFields(effect, values, true) : "");
        String mistake = compare(call, verdict, site, values.hashCode(), effect);
        boolean mayRefuse = mistake != null;
        if (!mayRefuse && isDelivery && verdict == Verdict.DUPLICATE
                && (hasOtherEffect(call, effect) || new CallNote(rows, call).hasOtherConsumer(hashCallers(frames)))) {
            mistake = "the guard skips the work at " + site + ", because other code has handled the same message under the same "
                    + "name. Unless that was an earlier release of this consumer, give each a name of its own";
        }
        GuardEntry entry = new GuardEntry(call, verdict == Verdict.RUN, effect != null, methods, mistake, mayRefuse);
        if (!LocalTransaction.passToStarter(entry) && entry.mistake() != null) {
            Warnings.CLIENT.reportMistake(entry.mistake());
        }
        if (isDelivery && hasOtherName(call, site) && verdict == Verdict.RUN) {
            Warnings.CLIENT.reportMistake("the consumer at " + site + " handles a redelivered message again, under another name. "
                    + "Give it the same name in all its threads, processes and queues");
        }
        if (isDelivery && ProcessNames.isIn(call.branch())) {
            Warnings.CLIENT.reportMistake("the name of the consumer at " + site + " seems to contain a random id, a release, its "
                    + "thread, or the id or host of its process. If it differs between workers or after a restart, a redelivered "
                    + "message is handled again");
        }
        if (verdict == Verdict.NO_TRY) {
            Warnings.CLIENT.reportMistake("the guard refuses the confirm at " + site + ", because no try has committed here, so "
                    + "its transaction cannot finish. Roll back if a try fails, and enter the guard in the try too, on the same "
                    + "database");
        }
        if (verdict == Verdict.EMPTY && call.followsSuccess()) {
            Warnings.CLIENT.reportMistake("the guard skips the compensation at " + site + ", although its action has succeeded, "
                    + "so the rollback may leave that work. Enter the guard in the action too, on the same database, and "
                    + "delete no guard row of an unfinished transaction");
        }
        return verdict;
    }

    /** Call it after an effect. One handler may serve both operations, but must then tell them apart. */
    static void checkUndoing(Call call, Object effect, int requestHash) {
        String undone = call.isOpRead || requestHash == 0 ? null : UNDONE_OPERATIONS.get(call.op());
        if (undone == null) {
            return;
        }
        First first = findFirst(call, undone);
        if (first != null && first.effects.contains(effect.getClass()) && first.valuesHash == List.of(requestHash).hashCode()) {
            Warnings.CLIENT.reportMistake("a " + call.op() + " has the path, body and effect of its " + undone + ", and that "
                    + "effect has not read call.op(), so it may have repeated the work instead of undoing it");
        }
    }

    /** It is never 0. Lines and the numbers of lambdas change with most releases, so they do not count. */
    private static long hashCallers(List<StackFrame> frames) {
        return 1 | Integer.toUnsignedLong(frames.stream().limit(2)
                .map(frame -> SERIAL.matcher(GuardEntry.nameMethod(frame)).replaceAll("")).toList().hashCode());
    }

    private static boolean hasOtherEffect(Call call, Object effect) {
        First first = findFirst(call, call.op());
        return first != null && effect != null && !first.effects.contains(effect.getClass());
    }

    private static First findFirst(Call call, String op) {
        List<String> key = makeKey(call, op);
        synchronized (findStripe(key)) {
            return findStripe(key).get(key);
        }
    }

    private static List<String> makeKey(Call call, String op) {
        return List.of(call.namespace(), call.xid(), call.incarnation(), call.branch(), op);
    }

    private static Map<List<String>, First> findStripe(List<String> key) {
        return FIRSTS.get(Math.floorMod(key.hashCode(), STRIPES));
    }

    /** From the innermost, up to the framework that has called them. */
    private static List<StackFrame> listCallers(int limit) {
        List<StackFrame> callers = new ArrayList<>();
        StackWalker.getInstance().walk(frames -> frames.filter(frame -> !isProxy(frame.getClassName()))
                .limit(limit).allMatch(frame -> (callers.isEmpty() || !hasPrefix(frame.getClassName(), DISPATCHERS))
                        && callers.add(frame)));
        return callers;
    }

    private static boolean isProxy(String className) {
        return className.contains("$$") || hasPrefix(className, PROXIES);
    }

    private static boolean hasPrefix(String className, String[] prefixes) {
        for (String prefix : prefixes) {
            if (className.startsWith(prefix)) {
                return true;
            }
        }
        return false;
    }

    /** Those of an object's own fields that are plain. */
    static List<Object> listValues(Object holder) {
        List<Object> values = new ArrayList<>();
        readFields(holder, values, true);
        return values;
    }

    /** Adds the plain values that a lambda has captured, and returns the application's classes among the others. */
    private static List<String> readFields(Object holder, List<Object> values, boolean opensRecords) {
        List<String> classes = new ArrayList<>();
        for (Field field : holder.getClass().getDeclaredFields()) {
            Object value;
            try {
                value = !Modifier.isStatic(field.getModifiers()) && field.trySetAccessible() ? field.get(holder) : null;
            } catch (IllegalAccessException e) {
                continue;
            }
            if (value instanceof String || value instanceof Number || value instanceof Enum || value instanceof UUID) {
                values.add(value);
            } else if (value instanceof Record && opensRecords) {
                readFields(value, values, false);
            } else if (value != null && value.getClass().getClassLoader() != null) {
                classes.add(value.getClass().getSimpleName());
            }
        }
        return classes;
    }

    /** A loop over several names passes the same string as the id, unlike a redelivery to another thread. */
    private static synchronized boolean hasOtherName(Call call, String site) {
        Call first = DELIVERIES.merge(List.of(call.xid(), site), call,
                (earlier, same) -> earlier.branch().equals(call.branch()) ? call : earlier);
        return !first.branch().equals(call.branch()) && first.xid() != call.xid();
    }

    /** Describes a repetition that seems to be other work, and otherwise returns null. */
    private static String compare(Call call, Verdict verdict, String site, int valuesHash, Object effect) {
        List<String> key = makeKey(call, call.op());
        synchronized (findStripe(key)) {
            return compare(key, call, verdict, site, valuesHash, effect == null ? null : effect.getClass());
        }
    }

    private static String compare(List<String> key, Call call, Verdict verdict, String site, int valuesHash, Class<?> effect) {
        Map<List<String>, First> firsts = findStripe(key);
        First first = firsts.get(key);
        if (verdict == Verdict.RUN) {
            Set<String> sites = first == null ? new HashSet<>(2) : first.sites;
            sites.add(site);
            Set<Class<?>> effects = new HashSet<>(first == null ? Set.of() : first.effects); // it is read without the lock
            effects.add(effect);
            firsts.put(key, new First(sites, call.xid(), valuesHash, effects));
        }
        if (verdict != Verdict.DUPLICATE || first == null) {
            return null;
        } else if (!first.sites.contains(site)) {
            return "the guard skips the work at " + site + ", because " + String.join(" and ", first.sites) + " has handled the "
                    + (GuardEntry.isDelivery(call) ? "same message under the same name. If they do different work, give each a "
                            + "name of its own" : "same call. Do all work of a call in one effect");
        } else if (!GuardEntry.isDelivery(call)) {
            return first.valuesHash == valuesHash ? null : "the guard skips the " + call.op() + " at " + site + " as a "
                    + "repetition, but its path or body differs from the first. Give each piece of work a branch name of its own";
        }
        // A redelivery brings a new string, and a test's repetition has the same values.
        return first.id != call.xid() || first.valuesHash == valuesHash ? null : "one delivery enters the guard at " + site
                + " again with other values, and that effect is skipped as a repetition. Do all work of a message in one effect, "
                + "or give each part a consumer name of its own";
    }
}
