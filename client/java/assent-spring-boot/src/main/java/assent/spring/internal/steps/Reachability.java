package assent.spring.internal.steps;

import assent.spring.steps.StepTester;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** What the {@link UrlProbe} has found out about the ways between this service and the cluster. */
public final class Reachability {
    private final Semaphore responses = new Semaphore(0);
    private volatile boolean isReached;
    private volatile boolean lacksCluster;

    Reachability(boolean lacksCluster) {
        this.lacksCluster = lacksCluster;
    }

    /** Whether the cluster has called this service at its URL, so that a caller may announce its query. */
    boolean isReached() {
        return isReached;
    }

    void markReached() {
        isReached = true;
    }

    /** Whether it is a test with a {@link StepTester}, whose requests go to mocks. */
    boolean lacksCluster() {
        return lacksCluster;
    }

    public void expectCluster() {
        lacksCluster = false;
    }

    /** The cluster has responded to a delegation. */
    void noteResponse() {
        if (!isReached && responses.availablePermits() == 0) {
            responses.release();
        }
    }

    void awaitResponse(Duration limit) throws InterruptedException {
        responses.tryAcquire(limit.toMillis(), TimeUnit.MILLISECONDS);
    }
}
