package assent.spring.internal.steps;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** Has the cluster call the service's URL, so that a wrong one is reported long before a callback needs it. */
public record UrlProbe(StepCallbacks callbacks) {
    public static final String NAME = "assent-probe";

    private static final Duration TIMEOUT = Duration.ofSeconds(10);
    private static final Duration FIRST_PAUSE = Duration.ofMillis(100);
    private static final Duration PAUSE_MAX = Duration.ofMinutes(1);
    /** A new instance may not get requests at once. */
    private static final Duration WARN_AFTER = Duration.ofSeconds(3);
    private static final Duration ERROR_AFTER = Duration.ofMinutes(1);

    /** The same in all instances, and unlikely in another service. */
    public static String nameService(StepCallbacks callbacks) {
        String first = callbacks.steps().listSteps().stream().map(step -> step.method.name).min(String::compareTo).orElse("");
        String text = callbacks.runner().engine.client().application() + "\n" + first;
        return UUID.nameUUIDFromBytes(text.getBytes(StandardCharsets.UTF_8)).toString().replace("-", "");
    }

    /** Returns when the cluster has reached the service. */
    public void run() throws InterruptedException {
        StepRunner runner = callbacks.runner();
        String url = runner.settings.findUrl();
        long start = System.nanoTime();
        Level logged = Level.OFF;
        for (Duration pause = FIRST_PAUSE;; pause = Collections.min(List.of(pause.multipliedBy(2), PAUSE_MAX))) {
            try {
                String problem = findProblem(url);
                if (problem == null) {
                    return;
                }
                logged = report(url, problem, Duration.ofNanos(System.nanoTime() - start), logged);
                Thread.sleep(pause);
            } catch (AssentException e) {
                StepRunner.LOG.log(Level.DEBUG, "Cannot have " + url + " probed", e);
                if (e.isRetryable() || e instanceof OutcomeUnknownException) {
                    runner.reachability.awaitResponse(pause);
                } else {
                    Thread.sleep(pause);
                }
            }
        }
    }

    /** Null if there is none. The instances that serve another's callbacks may have another name, which proves nothing. */
    private String findProblem(String url) {
        StepRunner runner = callbacks.runner();
        JsonNode found = runner.engine.client().withTimeout(TIMEOUT).post("/service/probe", Map.of("url", url));
        String service = found.path("service").asText();
        if (service.equals(nameService(callbacks))) {
            runner.reachability.markReached();
            return null;
        }
        return service.isEmpty() ? found.path("error").asText()
                : runner.settings.isServedElsewhere() ? null : "another service responds there";
    }

    /** Logs one warning, and later one error. Returns the last level that it has used. */
    private static Level report(String url, String problem, Duration age, Level logged) {
        if (logged != Level.ERROR && age.compareTo(ERROR_AFTER) >= 0) {
            StepRunner.LOG.log(Level.ERROR, "The cluster cannot reach this service at {0}, so no step can be undone. Correct "
                    + "assent.steps.url, or let the nodes call it: {1}", url, problem);
            return Level.ERROR;
        } else if (logged == Level.OFF && age.compareTo(WARN_AFTER) >= 0) {
            StepRunner.LOG.log(Level.WARNING, "The cluster has not reached this service at {0} yet: {1}", url, problem);
            return Level.WARNING;
        }
        return logged;
    }
}
