package assent.jta.internal.engine;

import assent.jta.internal.WriteRule;
import java.sql.SQLException;
import java.util.List;

/**
 * The points at which the diagnostics observe transactions. They are loaded only for a setting that asks for refusals, and each
 * method may throw such a refusal.
 */
public interface Diagnostics {
    Diagnostics NONE = new Diagnostics() { };

    /** What the library learns in the course of its own work, and leaves to the diagnostics to judge. */
    enum Finding {
        REFUSED_COMMIT, CROSSED_SAVEPOINT, UNSAFE_ORDER, BRIEF_LOCK, MAPPER_CACHE, CHANGED_ASSOCIATION, ROUTED_UPDATE,
        FOREIGN_EFFECT
    }

    /** {@code subject} names the resources or the class that it concerns, or is null. */
    default void report(Finding finding, String subject) {
    }

    default TableWatch watchBranch(Pool.Lease lease) {
        return new TableWatch(lease);
    }

    default void noteBegin(GlobalTransaction transaction) {
    }

    /** {@code transaction} may be null. */
    default void noteSuspension(GlobalTransaction transaction) {
    }

    default void noteResumption(Object transaction) {
    }

    /** Precedes each statement on a pool of assent. Returns the rule of the thread, or null. */
    default WriteRule prepareStatement(Pool pool, Session session, boolean isInBranch, String sql) throws SQLException {
        return null;
    }

    /** Precedes a request to a listed service, within a transaction or not. */
    default void checkRequest(boolean isSafe, String service) {
    }

    /** A request of {@code caller} has voted with writes. */
    default void noteRemoteWrite(GlobalTransaction caller, String service) {
    }

    /** All branches have voted, and still accept statements. */
    default void checkVotes(GlobalTransaction transaction, List<Branch> writers) throws SQLException {
    }

    /** The last chance to roll back. */
    default void checkDecision(GlobalTransaction transaction) {
    }
}
