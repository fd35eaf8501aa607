package assent.steps;

import static assent.steps.Service.CLIENT;
import static assent.steps.Service.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.client.Step;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;

/** A saga or message sends nothing before its submission, which a program can forget. */
class UnsubmittedPlansTest {
    private final List<String> reported = new CopyOnWriteArrayList<>();

    @Test
    void onlyAPlanWithStepsThatIsNeverSubmittedIsReported() throws Exception {
        String id = UUID.randomUUID().toString();
        Logger log = Logger.getLogger("assent.client");
        log.setFilter(entry -> !(entry.getMessage().contains("never submitted") && reported.add("" + entry.getParameters()[0])));
        try {
            CLIENT.saga(id + " submitted saga").step(Step.of("step", "", null)).submit(Duration.ZERO);
            CLIENT.message(id + " submitted message").step(Step.of("step", "", null)).submit(Duration.ZERO);
            CLIENT.saga(id + " empty");
            CLIENT.saga(id + " saga").step(Step.of("step", "", null));
            awaitReport(id + " saga");
            CLIENT.message(id + " message").step(Step.of("step", "", null));
            awaitReport(id + " message");
        } finally {
            log.setFilter(null);
        }
        assertEquals(List.of(id + " saga", id + " message"), reported.stream().filter(xid -> xid.startsWith(id)).toList());
    }

    private void awaitReport(String xid) throws Exception {
        await("the warning for " + xid, () -> {
            System.gc();
            return reported.contains(xid);
        });
    }
}
