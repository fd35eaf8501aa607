package assent.jta.diagnostics;

import assent.client.internal.OwnSql;
import assent.jta.AssentJta;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.engine.GlobalTransaction;
import assent.jta.internal.engine.Pool;
import assent.jta.internal.engine.Session;
import assent.jta.internal.engine.TableWatch;
import assent.jta.internal.sql.Catalog;
import assent.jta.internal.sql.WrittenTables;
import java.sql.SQLException;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;

/**
 * Judges work that may miss a write of its own transaction, by comparing the {@code WrittenTables} of other requests with the
 * tables of each statement.
 */
public final class UnseenWrites {
    private final AssentJta jta;
    private final JtaChecks checks;
    /** The outermost transaction of this thread whose requests have written. */
    private final ThreadLocal<GlobalTransaction> callers = new ThreadLocal<>();

    public UnseenWrites(AssentJta jta, JtaChecks checks) {
        this.checks = checks;
        this.jta = jta;
    }

    /** A request of {@code caller} to the service with this authority has voted with writes. */
    public void noteRemoteWrite(GlobalTransaction caller, String service) {
        TransactionFacts.of(caller).writtenServices.add(service);
        if (callers.get() == null || !callers.get().isActive()) {
            callers.set(caller);
        }
    }

    /** Null unless this thread has suspended a transaction whose requests have written. {@code current} may be null. */
    public GlobalTransaction findSuspendedCaller(GlobalTransaction current) {
        GlobalTransaction caller = callers.get();
        return caller != null && caller != current && caller.isActive() ? caller : null;
    }

    public void checkRequest(GlobalTransaction current, String service) {
        GlobalTransaction caller = findSuspendedCaller(current);
        if (caller != null && TransactionFacts.of(caller).writtenServices.contains(service)) {
            checks.reportLateCommit("a method with REQUIRES_NEW or NOT_SUPPORTED sends a request to "
                    + service.replaceFirst(".*@", "")
                    + ", which neither sees nor can change what a request of the suspended transaction has written there");
        }
    }

    /** The checksums of the writes that a statement of {@code transaction}, which may be null, cannot see. */
    Set<String> listHidden(GlobalTransaction transaction) {
        GlobalTransaction owner = transaction == null ? null : transaction.findOwner();
        GlobalTransaction request = jta.findSuspendedRequest(transaction);
        Set<String> own = owner == null || jta.allowsUnseenWrites ? Set.of() : owner.hiddenWrites;
        if (request == null || jta.allowsUnseenWrites) {
            return own;
        }
        Set<String> all = request.listUncommittedWrites();
        all.addAll(own);
        return all;
    }

    /** Call it before a statement that is outside any branch. No lock outlives it, so only its text can name its tables. */
    void checkAlone(Pool pool, Session session, String sql) throws SQLException {
        Resource resource = pool.resource;
        GlobalTransaction request = jta.findSuspendedRequest(null);
        if (request == null || jta.allowsUnseenWrites || OwnSql.find() != null) {
            return;
        }
        Pool.Lease lease = request.completion.findLease(resource);
        if (!TableWatch.isPlainInsert(sql)) {
            if (lease != null && !session.isMysql() && !lease.tables.listWrites().isEmpty()) {
                checks.reportLateCommit(describeMiss(WrittenTables.describeDatabase(resource,
                        "the statement runs outside any transaction")));
            }
            compare(listHidden(null), pool, session, List.of(), List.of(sql == null ? Catalog.UNKNOWN : sql));
        }
        if (Jdbc.startsWithWrite(sql)) {
            noteWrite(null, resource);
        }
    }

    /** The application writes in {@code transaction}, which may be null. */
    void noteWrite(GlobalTransaction transaction, Resource resource) {
        GlobalTransaction request = jta.findSuspendedRequest(transaction);
        if (request != null) {
            Pool.Lease lease = request.completion.findLease(resource);
            if (lease != null) {
                BranchChecks.of(lease).noteLaterWrite();
            }
            checks.reportRequest(DoubtfulWork.SEPARATE_WRITES, request, "writes outside its transaction, as with "
                    + "REQUIRES_NEW. That write stays if the caller rolls back, so an idempotency key there makes the retry "
                    + "skip the work. Write it in the request's transaction");
        }
    }

    /** Reports the first of the tables that has a hidden write. */
    void compare(Set<String> hidden, Pool pool, Session session, Collection<String> tables, Collection<String> statements)
            throws SQLException {
        String place = WrittenTables.findHidden(hidden, pool.resource, pool.catalog, session, tables, statements);
        if (place != null) {
            checks.reportLateCommit(describeMiss(place));
        }
    }

    private static String describeMiss(String place) {
        return "a statement uses " + place + ", and cannot "
                + "see what another part of its transaction has written there. Each request, each step and each method with "
                + "REQUIRES_NEW or NOT_SUPPORTED has its own transaction in the database. Do work that depends on a write in the "
                + "same request and transaction";
    }

    /** A joined request has written. */
    void checkCaches() {
        if (jta.caches.stream().anyMatch(BooleanSupplier::getAsBoolean)) {
            checks.reportLateCommit("a joined request writes, but Hibernate's second-level cache does not learn of the commit, "
                    + "and may keep the old rows. Do not cache entities or queries that joined requests change");
        }
    }
}
