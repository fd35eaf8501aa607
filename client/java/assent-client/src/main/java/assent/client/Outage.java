package assent.client;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/** Tells whether a cluster is down. spec/core-protocol.md defines that. */
final class Outage {
    private static final long DOWN_AFTER_NS = TimeUnit.SECONDS.toNanos(5);

    private final int endpointCount;
    /** The endpoints that have failed since the last response. */
    private final Set<Integer> failed = ConcurrentHashMap.newKeySet();
    private volatile long firstFailureAt;

    Outage(int endpointCount) {
        this.endpointCount = endpointCount;
    }

    synchronized void recordFailure(int node) {
        if (failed.isEmpty()) {
            firstFailureAt = System.nanoTime();
        }
        failed.add(node);
    }

    void recordResponse() {
        if (!failed.isEmpty()) {
            failed.clear();
        }
    }

    boolean isDown() {
        return failed.size() == endpointCount && System.nanoTime() - firstFailureAt >= DOWN_AFTER_NS;
    }
}
