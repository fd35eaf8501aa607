package assent.jta.internal.cluster;

import assent.jta.internal.JtaSupport;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Sends the requests that no thread waits for. They may be dropped: the cluster and recovery do without them. */
public final class Reporter {
    /** Reports sent together share the cluster's log writes. The leader waits ten times as long for one. */
    private static final int GATHER_MS = 50;
    private static final int THREADS = 16;

    private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1, JtaSupport.daemons("gather"),
            new ThreadPoolExecutor.DiscardPolicy());
    private final ThreadPoolExecutor senders = new ThreadPoolExecutor(THREADS, THREADS, 1, TimeUnit.MINUTES,
            new LinkedBlockingQueue<>(10_000), JtaSupport.daemons("report"), new ThreadPoolExecutor.DiscardPolicy());
    private List<Runnable> gathered = new ArrayList<>();

    public Reporter() {
        senders.allowCoreThreadTimeOut(true);
    }

    public synchronized void add(Runnable report) {
        if (gathered.isEmpty()) {
            timer.schedule(this::flush, GATHER_MS, TimeUnit.MILLISECONDS);
        }
        gathered.add(report);
    }

    /** Sends the remaining reports for up to five seconds. */
    public void close() {
        timer.shutdown();
        try {
            timer.awaitTermination(1, TimeUnit.SECONDS); // a flush that is due still runs
            senders.shutdown();
            senders.awaitTermination(5, TimeUnit.SECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        senders.shutdownNow();
    }

    private synchronized List<Runnable> takeGathered() {
        List<Runnable> reports = gathered;
        gathered = new ArrayList<>();
        return reports;
    }

    private void flush() {
        for (Runnable report : takeGathered()) {
            senders.execute(() -> {
                try {
                    report.run();
                } catch (RuntimeException e) {
                    JtaSupport.LOG.log(Level.DEBUG, "A report to the cluster has failed", e);
                }
            });
        }
    }
}
