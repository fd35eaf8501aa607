package assent.spring.internal.outbox;

/** Not part of the API. What processes need of the outbox. */
public interface ProcessRows {
    /** Has {@code POST /process/VERB} applied with this body if and only if the thread's transaction commits. */
    void writeProcessRow(String verb, String id, String request);
}
