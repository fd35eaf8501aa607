package assent.spring.diagnostics;

import assent.client.Call;
import assent.client.Guard.Verdict;
import java.lang.StackWalker.StackFrame;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;

/** Remembers how the application has entered the guard for recent calls. A true repetition enters it in the same way. */
final class CallSites {
    private static final int CALLS_MAX = 4096;
    private static final int METHODS_MAX = 8;
    private static final String[] PROXIES = {"assent.client.", "assent.spring.diagnostics.", "java.", "jdk.", "kotlin.",
        "org.springframework.aop.", "org.springframework.cglib.", "org.springframework.jdbc.",
        "org.springframework.transaction."};
    private static final String[] DISPATCHERS = {"assent.jta.", "assent.spring.", "jakarta.", "com.rabbitmq.", "io.grpc.",
        "org.apache.", "org.glassfish.", "org.junit.", "org.quartz.", "org.springframework."};
    private final Map<List<String>, First> firsts = new LinkedHashMap<>() {
        @Override
        protected boolean removeEldestEntry(Map.Entry<List<String>, First> eldest) {
            return size() > CALLS_MAX;
        }
    };

    /** A call has several sites if it has work in several databases. {@code id} is the very object that was passed. */
    private record First(Set<String> sites, String id, int valuesHash) {
    }

    /** The methods of the application that have entered the guard, from the innermost. Empty for a step. */
    static List<StackFrame> listMethods(Call call) {
        List<StackFrame> frames = listCallers(call.isDelivery() ? METHODS_MAX : 2);
        return frames.isEmpty() || frames.get(0).getClassName().startsWith("assent.spring.steps.") ? List.of() : frames;
    }

    /** As Spring names a method's transaction. */
    static String nameMethod(StackFrame frame) {
        return frame.getClassName() + "." + frame.getMethodName();
    }

    /** Describes a repetition that seems to be other work, and otherwise returns null. */
    synchronized String compare(Call call, Verdict verdict, List<StackFrame> frames, Object effect, int requestHash) {
        List<Object> values = new ArrayList<>(List.of(requestHash));
        // The method may be a helper, so its caller, its object and the functions that it was given count too.
        String site = nameMethod(frames.get(0)) + ":" + frames.get(0).getLineNumber()
                + (frames.size() > 1 ? " for " + nameMethod(frames.get(1)) : "")
                + (call.isDelivery() && effect != null ? " with " + readFields(effect, values, true) : "");
        List<String> key = List.of(call.namespace(), call.xid(), call.incarnation(), call.branch(), call.op());
        First first = firsts.get(key);
        if (verdict == Verdict.RUN) {
            Set<String> sites = first == null ? new HashSet<>(2) : first.sites;
            sites.add(site);
            firsts.put(key, new First(sites, call.xid(), values.hashCode()));
        }
        if (verdict != Verdict.DUPLICATE || first == null) {
            return null;
        } else if (!first.sites.contains(site)) {
            return "the guard skips the work at " + site + ", because " + String.join(" and ", first.sites) + " has handled the "
                    + (call.isDelivery() ? "same message under the same name. If they do different work, give each a name of "
                            + "its own" : "same call. Do all work of a call in one effect");
        } else if (first.valuesHash == values.hashCode()) {
            return null;
        } else if (!call.isDelivery()) {
            return "the guard skips the " + call.op() + " at " + site + " as a repetition, but its path or body differs from the "
                    + "first. Give each piece of work a branch name of its own";
        }
        // A redelivery brings a new string.
        return first.id != call.xid() ? null : "one delivery enters the guard at " + site + " again with other values, and that "
                + "effect is skipped as a repetition. Do all work of a message in one effect, or give each part a consumer name "
                + "of its own";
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
        return Stream.of(prefixes).anyMatch(className::startsWith);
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
}
