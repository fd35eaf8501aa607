package assent.jta.internal;

/** Not part of the API. Takes the reasons why the result of one step or callback may be wrong although nothing has failed. */
public interface Doubt {
    /** Throws if such work is to be refused. */
    void report(String reason);

    /** Never refuses: for work that is usually correct, or that is known only after the step has committed. */
    void warn(String reason);

    /** Whether its compensation assumes that it has changed rows. */
    boolean expectsChange();

    /** After its method: whether that has returned a value, by which it may have declined. */
    boolean hasReturnedValue();

    /** It sends a request that may change data to a listed service, but without a transaction. */
    void noteOutsideCall(String origin);
}
