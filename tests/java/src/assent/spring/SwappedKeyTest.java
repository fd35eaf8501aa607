package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Python takes the payload before the key, and both are objects in Java. */
class SwappedKeyTest extends OutboxFixture {
    @Test
    void aPayloadInThePlaceOfTheKeyCausesOneWarning() {
        Map<String, String> event = Map.of("event", key);
        assertEquals(0, countWarnings(new Object[][] {{key, event}, {key, "text"}, {null, 7}, {List.of(key, 1), event}}));
        for (Object[] message : new Object[][] {{event, "k"}, {List.of(key), 7}, {event, null}}) {
            assertEquals(1, countWarnings(message, message), Arrays.toString(message));
        }
    }

    /** Each message is a key and a payload. */
    private long countWarnings(Object[]... messages) {
        Logger log = Logger.getLogger("assent.client");
        Level level = log.getLevel();
        List<String> warnings = new ArrayList<>();
        collectWarnings(OwnPool.class, "bank-a", (pool, outbox) -> {
            log.setLevel(Level.WARNING);
            log.setFilter(one -> warnings.add(Arrays.toString(one.getParameters())));
            try {
                new TransactionTemplate(new JdbcTransactionManager(pool)).executeWithoutResult(status -> {
                    Arrays.stream(messages).forEach(message -> outbox.send(url, message[0], message[1]));
                    status.setRollbackOnly();
                });
            } finally {
                log.setFilter(null);
                log.setLevel(level);
            }
        });
        return warnings.stream().filter(line -> line.contains("key before the payload")).count();
    }
}
