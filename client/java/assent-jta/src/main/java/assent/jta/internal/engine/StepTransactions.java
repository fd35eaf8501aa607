package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.OutcomeUnknownException;
import assent.client.internal.Hmac;
import assent.jta.AssentJta;
import assent.jta.AssentPropagation;
import assent.jta.internal.Doubt;
import assent.jta.internal.RowCounts;
import assent.jta.internal.sql.Savepoints;
import com.fasterxml.jackson.databind.JsonNode;
import jakarta.transaction.Synchronization;
import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import javax.sql.DataSource;

/** Not part of the API. Connects the starter's declared steps to JTA transactions; docs/reference/steps.md has the protocol. */
public final class StepTransactions {
    private static final SecureRandom RANDOM = new SecureRandom();

    private final AssentJta jta;
    private final List<byte[]> keys;

    /** The requests that a step sends. */
    @FunctionalInterface
    public interface Cluster {
        JsonNode post(String path, Map<String, Object> fields);
    }

    /**
     * An estimate from the SQL of a step or callback, in which each table has one bit.
     *
     * @param modified the tables in which it has updated or deleted rows
     * @param missedRows whether an update or deletion has matched no row
     * @param missedUpdates the tables in which an update has matched no row, and no insert has followed
     * @param hasOnlyRead whether it has run queries, but neither a write nor an evident call of a function
     * @param tables by the name of each written table
     * @param statements those that may have written
     */
    public record Changes(long written, long modified, boolean missedRows, long missedUpdates, boolean hasOnlyRead,
            Map<String, RowCounts> tables, Set<String> statements) {
        public static final long ALL = (1L << 61) - 1;

        /** The bit of a table without its schema. */
        public static long hashTable(String table) {
            return findBit(computeChecksum(table));
        }

        /** From 1 to 488. It determines the table's bit. */
        public static int computeChecksum(String table) {
            return 1 + Math.floorMod(table.toLowerCase(Locale.ROOT).hashCode(), 8 * 61);
        }

        public static long findBit(int checksum) {
            return 1L << (checksum - 1) % 61;
        }

        /** The rows that it has updated or deleted, or the largest number if a function may have changed any. */
        public long countModified() {
            return written == ALL ? Long.MAX_VALUE
                    : tables.values().stream().mapToLong(rows -> rows.updated() + rows.deleted()).sum();
        }

        /** A statement may write any table that it names. */
        public boolean mayHaveWritten(Predicate<String> table) {
            return statements.stream().flatMap(sql -> UnseenWrites.listWords(sql).stream()).anyMatch(table);
        }
    }

    /** {@code keys} are those of {@link AssentPropagation}. */
    public StepTransactions(AssentJta jta, List<String> keys) {
        this.jta = jta;
        this.keys = AssentPropagation.parseKeys(keys);
    }

    /** The application has a step, so joined requests may do without a nested transaction. */
    public void noteStep() {
        jta.noteSteps();
    }

    /** {@code check} explains why the code that is running must not use assent, or returns null. */
    public void setCallerCheck(Supplier<String> check) {
        jta.setCallerCheck(check);
    }

    public static String makeBranch() {
        return "step-" + HexFormat.of().toHexDigits(RANDOM.nextLong());
    }

    /** The keys with which a step's callbacks may be signed. A new step uses the first. */
    public List<String> deriveKeys(String step, String branch) {
        byte[] text = ("assent-step\n" + step + "\n" + branch).getBytes(StandardCharsets.UTF_8);
        return keys.stream().map(key -> Hmac.compute(key, text)).toList();
    }

    /** The resource name of the pool to which {@code source} now leads, or null if that is not one of this manager. */
    public String findResource(DataSource source) throws SQLException {
        return source.isWrapperFor(PoolDataSource.class) && source.unwrap(AssentJta.class) == jta
                ? source.unwrap(PoolDataSource.class).name() : null;
    }

    /** Whether the thread's transaction, which must exist, has called a step. */
    public boolean hasCalledStep() {
        return jta.activeTransaction().hasCalledStep;
    }

    /**
     * Passes on those of the thread's step or callback, in the database of its guard row. That happens within the commit, after
     * its listeners and Hibernate's last flush.
     */
    public void inspectChanges(Consumer<Changes> inspector) {
        jta.registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                Pool.Lease lease = jta.getRollbackOnly() ? null : jta.activeTransaction().completion.branches().get(0).lease;
                if (lease != null && !(lease.isPostgresql() && lease.stepChecks().hasCaughtError())) { // the commit names it
                    inspector.accept(lease.tables().getChanges());
                }
            }

            @Override
            public void afterCompletion(int status) {
            }
        });
    }

    /** Whether the thread's step may have left the schema of its guard row. */
    public boolean mayHaveChangedSchema() {
        return jta.activeTransaction().completion.branches().get(0).lease.mayHaveChangedSchema();
    }

    /** Begins a call of a step in the thread's transaction. Returns null if there is none. */
    public Attempt begin(String step) {
        GlobalTransaction transaction = jta.callingTransaction();
        if (transaction != null && transaction.delegate.getRollbackOnly()) {
            throw transaction.refuseWork("the step " + step + " does not run");
        }
        return transaction == null ? null : new Attempt(transaction, step);
    }

    /** Makes the thread's new transaction the local one of a step. {@code attempt} is null for a callback. */
    public void enter(Attempt attempt, Doubt doubt) {
        jta.activeTransaction().completion.setStep(attempt == null ? new LocalStep(null, null, null, doubt)
                : new LocalStep(attempt.transaction, attempt.enclosing, attempt.owner, doubt));
    }

    /** The steps of the thread's transaction send their requests to {@code cluster}, and no other service takes part. */
    public void simulate(Cluster cluster) {
        jta.activeTransaction().completion.simulate(cluster);
    }

    /** One call of a step. The transaction cannot commit unless it ends with {@link #succeed}. */
    public final class Attempt {
        private final GlobalTransaction transaction;
        /** The thread's transaction: {@link #transaction}, or the local one of an enclosing step. */
        private final GlobalTransaction enclosing = jta.activeTransaction();
        private final Completion completion;
        private final String step;
        private final String branch;
        private String owner;

        private Attempt(GlobalTransaction transaction, String step) {
            this.transaction = transaction;
            this.completion = transaction.completion;
            this.step = step;
            enclosing.markCall(Savepoints.Crossing.STEP);
            this.branch = completion.nesting() != null && completion.nesting().needsClaim() ? completion.xid() : makeBranch();
            if (completion.simulation() == null) {
                completion.children().addStep(branch);
            }
        }

        public String branch() {
            return branch;
        }

        /** The caller has entities, whose changes the database may not have seen yet. */
        public void noteEntities() {
            enclosing.holdsEntities = true;
        }

        /** The JDBC isolation level that its caller has chosen if that is at least REPEATABLE READ, or {@code otherwise}. */
        public int findIsolation(int otherwise) {
            Integer level = enclosing.isolation();
            return level != null && level >= Connection.TRANSACTION_REPEATABLE_READ ? level : otherwise;
        }

        /** The remaining time of the transaction, rounded up. */
        public int countRemainingSeconds() {
            long seconds = TimeUnit.NANOSECONDS.toSeconds(completion.remainingNanos()) + 1;
            return (int) Math.max(1, Math.min(Integer.MAX_VALUE, seconds));
        }

        /** {@code plan} has the URLs and the payload. Returns the xid of the outermost transaction. */
        public String register(Map<String, Object> plan) {
            Map<String, Object> fields = new HashMap<>(plan);
            fields.putAll(Map.of("xid", completion.xid(), "branch", branch, "step", step,
                    "signingKey", deriveKeys(step, branch).get(0)));
            try {
                if (!completion.isDeferred() && completion.simulation() == null) {
                    completion.ensureBegun();
                }
                JsonNode response = completion.isDeferred() ? completion.nesting().registerStep(fields)
                        : post("/transaction/step", fields);
                owner = response.path("xid").asText();
                return owner;
            } catch (AssentException e) {
                throw explain("register", e);
            }
        }

        public void keepResult(JsonNode result) {
            try {
                post("/transaction/branch/change", Map.of("xid", owner, "branch", branch, "result", result));
            } catch (AssentException e) {
                throw explain("store the result of", e);
            }
        }

        /** After the step's commit, if its caller has entities: the tables that it has written at PostgreSQL. */
        public Set<String> listWrittenTables(Doubt doubt) {
            return enclosing.stepUses.stream().filter(use -> use.doubt() == doubt)
                    .flatMap(use -> use.tables().entrySet().stream()).filter(Map.Entry::getValue)
                    .map(table -> table.getKey().substring(table.getKey().indexOf('.') + 1)).collect(Collectors.toSet());
        }

        public void succeed() {
            completion.children().recordVote(branch);
        }

        /** The calling service learns of {@code detail}, but not of {@code cause}, which may be null. */
        public void fail(String detail, Throwable cause) {
            transaction.markForRollback(new AssentException("CONFLICT", "the step " + step + " has failed" + detail, cause));
        }

        private JsonNode post(String path, Map<String, Object> fields) {
            return completion.simulation() != null ? completion.simulation().post(path, fields) : jta.client().post(path, fields);
        }

        /** The transaction rolls back, so no outcome is unknown. */
        private AssentException explain(String action, AssentException e) {
            boolean old = e.code().equals("NO_ROUTE") || e.code().equals("UPGRADE_PENDING");
            return new AssentException(old ? "UPGRADE_PENDING" : e instanceof OutcomeUnknownException ? "UNREACHABLE" : e.code(),
                    "cannot " + action + " the step " + step + ": "
                    + (old ? "steps need a cluster at feature level 16" : e.getMessage()), null);
        }
    }
}
