package assent.spring.internal.outbox;

import java.util.function.BooleanSupplier;

/** Not part of the API. What processes need of the outbox. */
public interface ProcessRows {
    /** Has {@code POST /process/VERB} applied with this body if and only if the thread's transaction commits. */
    void writeProcessRow(String verb, String id, String request);

    /** Returns what tells, within the thread's transaction, whether a savepoint has spared the row that was just written. */
    BooleanSupplier watchLastRow();
}
