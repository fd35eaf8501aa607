package assent.spring.internal.outbox;

import assent.jta.AssentJta;
import javax.sql.DataSource;

/** The points at which the diagnostics observe an outbox. Each may throw a refusal. */
public interface OutboxObserver {
    OutboxObserver NONE = new OutboxObserver() { };

    default void checkPayload(Object payload, String json) {
    }

    /** A transaction sends its first message. {@code jta} is null unless {@code source} is a pool of assent. */
    default Sender watchTransaction(DataSource source, AssentJta jta) {
        return key -> null;
    }

    /** The messages of one transaction. */
    interface Sender {
        /** Returns a check that must follow the transaction's last flush, or null. */
        Runnable noteMessage(Object key);
    }
}
