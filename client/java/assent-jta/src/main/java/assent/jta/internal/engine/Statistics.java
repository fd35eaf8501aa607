package assent.jta.internal.engine;

import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.LongAdder;

/** The counters of one transaction manager. */
public final class Statistics {
    /** How a transaction has ended, as far as this process knows. */
    public enum Outcome { COMMITTED, ROLLED_BACK, HEURISTIC, UNKNOWN, VOTED }

    public final LongAdder active = new LongAdder();
    public final LongAdder timeouts = new LongAdder();
    private final AtomicLongArray counts = new AtomicLongArray(Outcome.values().length);
    private final AtomicLongArray nanos = new AtomicLongArray(Outcome.values().length);

    void recordEnd(Outcome outcome, long elapsedNanos) {
        active.decrement();
        counts.incrementAndGet(outcome.ordinal());
        nanos.addAndGet(outcome.ordinal(), elapsedNanos);
    }

    public long count(Outcome outcome) {
        return counts.get(outcome.ordinal());
    }

    public long sumNanos(Outcome outcome) {
        return nanos.get(outcome.ordinal());
    }
}
