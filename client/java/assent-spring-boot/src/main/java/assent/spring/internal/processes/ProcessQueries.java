package assent.spring.internal.processes;

import assent.client.AssentClient;
import assent.client.AssentException;
import assent.client.internal.ErrorTexts;
import assent.client.internal.global.Xids;
import assent.spring.internal.steps.StepRunner;
import assent.spring.steps.ListedProcess;
import assent.spring.steps.ProcessStop;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Lists the processes of a cluster, and checks them against this application's code. */
public final class ProcessQueries {
    private static final List<String> OPEN = List.of("ACTIVE", "SUSPENDED");

    private final StepRunner runner;
    private final AssentClient client;

    ProcessQueries(StepRunner runner, AssentClient client) {
        this.runner = runner;
        this.client = client;
    }

    /** A page may be empty although more follow. */
    public Stream<ListedProcess> list(ProcessDeclaration<?, ?> process, Map<String, String> filter) {
        String path = "/transactions?order=oldest&archive=false&limit=200&process=" + process.name + filter.entrySet().stream()
                .map(each -> "&" + each.getKey() + "=" + Xids.encode(each.getValue())).collect(Collectors.joining());
        return Stream.iterate(client.get(path), Objects::nonNull,
                        page -> page.hasNonNull("next") ? client.get(path + "&after=" + Xids.encode(page.get("next").asText()))
                                : null)
                .flatMap(page -> page.path("transactions").valueStream()).map(row -> new ListedProcess(row.path("xid").asText(),
                        row.path("status").asText(), row.path("businessKey").asText("")));
    }

    /** It has a thread of its own, since each replay replaces the thread's contexts. */
    public List<ProcessStop> check(ProcessDeclaration<?, ?> process) {
        try {
            return CompletableFuture.supplyAsync(() -> list(process, Map.of("status", String.join(",", OPEN)))
                    .map(listed -> new ProcessStop(listed.id(), findStop(process, listed.id())))
                    .filter(stop -> stop.message() != null).toList(), Thread::startVirtualThread).join();
        } catch (CompletionException e) {
            throw e.getCause() instanceof RuntimeException cause ? cause : e;
        }
    }

    /** Null also if the process has ended since it was listed, or is restarting. */
    private String findStop(ProcessDeclaration<?, ?> process, String id) {
        JsonNode state;
        try {
            state = client.get("/process/" + Xids.encode(id));
        } catch (AssentException e) {
            if (e.code().equals("TXN_NOT_FOUND")) {
                return null;
            }
            throw e;
        }
        if (!OPEN.contains(state.path("status").asText()) || state.at("/current/kind").asText().equals("restart")) {
            return null;
        }
        try {
            return Processes.runInContext(runner, state, () -> Replay.check(runner, process, state));
        } catch (RuntimeException e) { // as for a StepContext bean that has gone
            return ErrorTexts.describe(e);
        }
    }
}
