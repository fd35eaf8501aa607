package assent.client;

import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** A client's attachment to one generation of one cluster, and what it has done there and in earlier clusters. */
final class Binding {
    /** A client remembers at least this many xids and keys of a cluster, and at most twice as many. */
    private static final int NAMES_KEPT = 16384;
    private static final int CLUSTERS_KEPT = 8;

    final Cluster cluster;
    /** The endpoints that were found in this cluster. */
    final Set<Integer> confirmed = ConcurrentHashMap.newKeySet();

    private final Map<String, History> earlier = new LinkedHashMap<>();
    private final History history;

    private static final class History {
        private Set<String> newer = new HashSet<>();
        private Set<String> older = Set.of();
        private volatile boolean hasForgotten;

        synchronized void add(String name) {
            newer.add(name);
            if (newer.size() >= NAMES_KEPT) {
                hasForgotten |= !older.isEmpty();
                older = newer;
                newer = new HashSet<>();
            }
        }

        synchronized boolean contains(String name) {
            return newer.contains(name) || older.contains(name);
        }
    }

    /** {@code previous} is null for a client's first one. */
    Binding(Cluster cluster, Binding previous) {
        this.cluster = cluster;
        if (previous != null) {
            earlier.putAll(previous.earlier);
            earlier.put(previous.cluster.identity(), previous.history);
        }
        History kept = earlier.remove(cluster.identity());
        history = kept != null ? kept : new History();
        if (earlier.size() > CLUSTERS_KEPT) {
            earlier.remove(earlier.keySet().iterator().next());
            earlier.values().iterator().next().hasForgotten = true;
        }
    }

    /** The namespace has moved from {@code source} to {@code cluster}, with its transactions and stored responses. */
    Binding(Binding source, Cluster cluster) {
        this.cluster = cluster;
        earlier.putAll(source.earlier);
        history = source.history;
    }

    /** Both may be null. */
    void recordWork(String xid, String key) {
        if (xid != null) {
            history.add("xid " + xid);
        }
        if (key != null) {
            history.add("key " + key);
        }
    }

    /** Whether {@link #checkWork} may refuse anything. */
    boolean hasEarlier() {
        return !earlier.isEmpty();
    }

    /** Throws for a request that would continue, repeat or resolve the work of an earlier cluster. */
    void checkWork(String path, String xid, String key) {
        if (earlier.isEmpty()) {
            return;
        }
        checkName("xid ", xid);
        checkName("key ", key);
        if (xid != null && path.equals("/transaction/resolve") && !history.contains("xid " + xid)) {
            throw makeDoubt(xid);
        }
    }

    /** {@code TXN_NOT_FOUND} proves nothing about an xid that may be a forgotten one of an earlier cluster. */
    void checkAbsence(String xid) {
        if (xid != null && earlier.values().stream().anyMatch(old -> old.hasForgotten) && !history.contains("xid " + xid)) {
            throw makeDoubt(xid);
        }
    }

    private void checkName(String kind, String name) {
        if (name != null && earlier.values().stream().anyMatch(old -> old.contains(kind + name))) {
            throw new AssentException("FOREIGN",
                    "the " + kind + name + " was used in another cluster, which " + cluster + " has replaced", null);
        }
    }

    private AssentException makeDoubt(String xid) {
        return new AssentException("FOREIGN",
                "the xid " + xid + " may belong to another cluster, which " + cluster + " has replaced", null);
    }
}
