package assent.jta.diagnostics;

import assent.jta.DoubtfulWork;

/** Not part of the API. Takes the reasons why the result of one step or callback may be wrong although nothing has failed. */
public interface Doubt {
    /** Throws if such work is to be refused. */
    void report(String reason);

    /** For work that is usually correct. It throws only with {@code assent.strict=all}. */
    void warn(String reason);

    /** With {@code assent.strict=pedantic}, the commit of the thread's transaction fails. */
    void doubtCommit(String reason);

    /** Only {@code assent.refused} and {@code assent.strict=pedantic} make it throw. */
    void warnUnlessRefused(DoubtfulWork kind, String reason);

    /** Whether its compensation assumes that it has changed rows, or it compensates a step that has. */
    boolean expectsChange();

    boolean compensates();

    /** Whether it has callbacks, and nothing passes a tenant on to them. */
    boolean losesSchema();

    /** After its method: whether that has returned a value, by which it may have declined. */
    boolean hasReturnedValue();

    /** It {@link #expectsChange}, but has run no statement. */
    void noteNoStatement();

    /** It sends a request that may change data to a listed service, but without a transaction. */
    void noteOutsideCall(String service);
}
