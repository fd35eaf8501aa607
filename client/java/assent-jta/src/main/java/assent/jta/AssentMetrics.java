package assent.jta;

import assent.jta.internal.engine.PoolDataSource;
import assent.jta.internal.engine.Statistics;
import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.FunctionTimer;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;

/**
 * The Micrometer meters of an {@link AssentJta} and of its present and future pools. Needs {@code micrometer-core}.
 *
 * <p>The starter binds them. Without Spring, call {@code new AssentMetrics(jta).bindTo(registry)}.
 * <ul>
 * <li>{@code assent.jta.transactions} has the number and duration of transactions by {@code outcome}: {@code committed},
 *     {@code rolled_back}, {@code heuristic}, {@code unknown}, or {@code voted} for a joined request.
 * <li>{@code assent.jta.active} and {@code assent.jta.timeouts} count the running and the timed-out transactions.
 * <li>{@code assent.connections.active}, {@code assent.connections.pending} and {@code assent.connections.max} have, by
 *     {@code resource}, the connections in use, the waiting threads and the limit.
 * </ul>
 */
public final class AssentMetrics implements MeterBinder {
    private final AssentJta jta;

    public AssentMetrics(AssentJta jta) {
        this.jta = jta;
    }

    @Override
    public void bindTo(MeterRegistry registry) {
        Statistics statistics = jta.statistics();
        for (Statistics.Outcome outcome : Statistics.Outcome.values()) {
            FunctionTimer.builder("assent.jta.transactions", statistics, s -> s.count(outcome), s -> s.sumNanos(outcome),
                    TimeUnit.NANOSECONDS).tag("outcome", outcome.name().toLowerCase(Locale.ROOT))
                    .description("Transactions that have ended, and their time from the begin").register(registry);
        }
        Gauge.builder("assent.jta.active", statistics.active, LongAdder::sum)
                .description("Transactions that have begun and not ended").register(registry);
        FunctionCounter.builder("assent.jta.timeouts", statistics.timeouts, LongAdder::sum)
                .description("Transactions that have reached their timeout").register(registry);
        jta.observePools(pool -> {
            Gauge.builder("assent.connections.active", pool, PoolDataSource::countActive).tag("resource", pool.name())
                    .description("Connections in use").register(registry);
            Gauge.builder("assent.connections.pending", pool, PoolDataSource::countWaiting).tag("resource", pool.name())
                    .description("Threads that wait for a connection").register(registry);
            Gauge.builder("assent.connections.max", pool, same -> same.maxSize).tag("resource", pool.name())
                    .description("The maximum size of the pool").register(registry);
        });
    }
}
