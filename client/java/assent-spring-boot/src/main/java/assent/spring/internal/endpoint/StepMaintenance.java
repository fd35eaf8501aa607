package assent.spring.internal.endpoint;

import assent.client.AssentException;
import assent.spring.internal.BootClasses;
import assent.spring.internal.processes.Processes;
import assent.spring.internal.steps.GuardPruner;
import assent.spring.internal.steps.LocalEngine;
import assent.spring.internal.steps.StepCallbacks;
import assent.spring.internal.steps.StepDatabases;
import assent.spring.internal.steps.StepRunner;
import assent.spring.internal.steps.StepSettings;
import assent.spring.internal.steps.UrlProbe;
import assent.spring.steps.StepTester;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.springframework.context.SmartLifecycle;

/** Probes the service's URL soon after the start, and prunes its guard tables, on threads of its own. */
final class StepMaintenance implements SmartLifecycle {
    private static final long FIRST_DELAY_SECONDS = 3;
    private static final long PRUNE_PAUSE_SECONDS = 3600;

    private final StepCallbacks callbacks;
    private final StepRunner runner;
    private final Processes processes;
    /** Null unless it is running. */
    private volatile ScheduledExecutorService threads;

    StepMaintenance(StepCallbacks callbacks, Processes processes) {
        this.processes = processes;
        this.callbacks = callbacks;
        this.runner = callbacks.runner();
    }

    /** A test with a {@link StepTester} has no cluster. */
    @Override
    public boolean isAutoStartup() {
        return !BootClasses.hasBean(runner.settings.beans, StepTester.class);
    }

    @Override
    public void start() {
        threads = Executors.newScheduledThreadPool(2, LocalEngine.createThreads("assent-maintenance-"));
        runner.reachability.expectCluster();
        threads.execute(this::probeUrl);
        threads.scheduleWithFixedDelay(this::pruneTables, FIRST_DELAY_SECONDS, PRUNE_PAUSE_SECONDS, TimeUnit.SECONDS);
    }

    @Override
    public void stop() {
        threads.shutdownNow();
        threads = null;
    }

    @Override
    public boolean isRunning() {
        return threads != null;
    }

    private void probeUrl() {
        try {
            if (!callbacks.steps().listSteps().isEmpty() || !processes.isEmpty()
                    || !runner.engine.isXa() && runner.settings.callsServices()) {
                new UrlProbe(callbacks).run();
                runner.databases.recordClusterEarly();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (IllegalStateException e) {
            StepRunner.LOG.log(Level.DEBUG, "The service has no URL to probe", e);
        }
    }

    private void pruneTables() {
        Set<DataSource> sources = new HashSet<>(runner.databases.listSources());
        callbacks.steps().listSteps().stream().map(step -> step.dataSource).filter(Objects::nonNull).forEach(sources::add);
        runner.settings.beans.getBeanProvider(DataSource.class).ifUnique(source -> sources.add(StepSettings.unwrap(source)));
        for (DataSource source : sources) {
            try {
                new GuardPruner(runner.engine.client(), source).prune();
            } catch (AssentException e) { // as while the cluster allows no pruning
                StepRunner.LOG.log(Level.DEBUG, "Old guard rows are left to the next attempt", e);
            } catch (SQLException | RuntimeException e) {
                boolean isExpected = !isRunning() || StepDatabases.mayBeRouted(source); // a router may need a tenant
                StepRunner.LOG.log(isExpected ? Level.DEBUG : Level.WARNING, "Old guard rows were not deleted: {0}", e);
            }
        }
    }
}
