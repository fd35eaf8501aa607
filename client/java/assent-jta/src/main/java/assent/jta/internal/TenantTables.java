package assent.jta.internal;

import assent.jta.DoubtfulWork;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Not part of the API. Reports a statement of one pool that uses a table in the login's schema, although the thread's tenant has
 * its own table of that name. {@code JpaTransactionManager} would have run it on the connection of Hibernate's provider.
 *
 * <p>A program that was written for JTA may mean the login's table, so the statement stays where it is.
 */
public final class TenantTables {
    private static final int TENANTS_MAX = 100;
    /** From here to Hibernate, through the wrappers of a statement. */
    private static final int CALLER_FRAMES = 60;
    private static final Set<String> BEFORE_TABLE = Set.of("from", "join", "into", "update");
    private static final System.Logger LOG = System.getLogger("assent.jta");
    /** A resolver may run statements itself. */
    private static final ThreadLocal<Boolean> RESOLVING = new ThreadLocal<>();

    private final String resource;
    /** A transaction's own thread would get the branch's connection from the provider, or wait for a second one. */
    private final Executor reader;
    private final Map<Object, CompletableFuture<Schema>> schemas = new ConcurrentHashMap<>();
    private final Set<String> reported = ConcurrentHashMap.newKeySet();
    private volatile Provider provider;

    /** That of a persistence unit. */
    public interface Provider {
        /** Null if the thread has none. */
        Object resolveTenant() throws ReflectiveOperationException;

        Connection getConnection(Object tenant) throws ReflectiveOperationException;

        void releaseConnection(Object tenant, Connection connection) throws ReflectiveOperationException;
    }

    /** The tables' names are in lower case. */
    private record Schema(String location, Set<String> tables) {
    }

    public TenantTables(String resource, ThreadFactory threads) {
        this.resource = resource;
        this.reader = new ThreadPoolExecutor(0, 1, 1, TimeUnit.SECONDS, new LinkedBlockingQueue<>(), threads);
    }

    public void setProvider(Provider chosen) {
        provider = chosen;
    }

    public boolean hasProvider() {
        return provider != null;
    }

    /**
     * Call it before a statement of a branch that seems not to have chosen a schema. Returns false if the branch needs no further
     * check, because it has no tenant with other tables, or is not in {@code loginSchema} after all.
     *
     * @param loginSchema the schema, or at MariaDB and MySQL the database; it may be null
     */
    public boolean checkStatement(List<String> words, Connection driver, String loginSchema, DoubtPolicy doubts) {
        if (RESOLVING.get() != null) {
            return false;
        }
        Set<String> names = listNames(words);
        try {
            CompletableFuture<Schema> schema = names.isEmpty() ? null : findSchema();
            if (schema == null) {
                return names.isEmpty();
            } else if (schema.isDone() && listMissed(schema.join(), driver.getCatalog() + "/" + loginSchema, names).isEmpty()
                    || Jdbc.isCalledBy(CALLER_FRAMES, frame -> frame.getClassName().startsWith("org.hibernate."))) {
                return true; // Hibernate's statements are those of a unit without tenants
            }
            String location = locate(driver); // a function or a role may have chosen another
            if (!location.endsWith("/" + loginSchema)) {
                return false;
            }
            schema.thenAccept(found -> listMissed(found, location, names).forEach(table -> report(table, doubts)));
            return true;
        } catch (SQLException | ReflectiveOperationException | RuntimeException e) {
            LOG.log(Level.DEBUG, "Cannot find the tenant of a statement at " + resource, e);
            return false;
        }
    }

    /** Those that may be tables. A qualified name yields its schema instead. */
    private Set<String> listNames(List<String> words) {
        Set<String> names = new HashSet<>();
        for (int i = 1; i < words.size(); i++) {
            if (BEFORE_TABLE.contains(words.get(i - 1).toLowerCase(Locale.ROOT))) {
                names.add(words.get(i).toLowerCase(Locale.ROOT));
            }
        }
        names.removeIf(name -> name.startsWith("assent_") || reported.contains(name));
        return names;
    }

    private static List<String> listMissed(Schema schema, String location, Set<String> names) {
        return schema.location.equals(location) ? List.of() : names.stream().filter(schema.tables::contains).toList();
    }

    private void report(String table, DoubtPolicy doubts) {
        reported.add(table);
        doubts.doubtCommit(DoubtfulWork.SCHEMAS, "a statement at " + resource + " uses the table " + table
                + " in the login's schema, although the current tenant has its own. Under JTA, Hibernate's provider chooses the "
                + "schema only at Hibernate's first use. Give the statement a data source that chooses it too, or qualify the "
                + "table's name");
    }

    /** That of the thread's tenant, or null. */
    private CompletableFuture<Schema> findSchema() throws ReflectiveOperationException {
        RESOLVING.set(true);
        try {
            Object tenant = provider.resolveTenant();
            return tenant == null ? null : schemas.computeIfAbsent(tenant, same -> schemas.size() >= TENANTS_MAX ? null
                    : CompletableFuture.supplyAsync(() -> readSchema(tenant), reader));
        } finally {
            RESOLVING.remove();
        }
    }

    private Schema readSchema(Object tenant) {
        Set<String> tables = new HashSet<>();
        try {
            Connection connection = provider.getConnection(tenant);
            try {
                String schema = connection.getSchema();
                try (ResultSet rows = connection.getMetaData().getTables(connection.getCatalog(), schema, "%", null)) {
                    while (rows.next()) {
                        if (rows.getString("TABLE_SCHEM") == null || rows.getString("TABLE_SCHEM").equals(schema)) {
                            tables.add(rows.getString("TABLE_NAME").toLowerCase(Locale.ROOT));
                        }
                    }
                }
                return new Schema(locate(connection), tables);
            } finally {
                provider.releaseConnection(tenant, connection);
            }
        } catch (SQLException | ReflectiveOperationException | RuntimeException e) {
            LOG.log(Level.DEBUG, "Cannot list the tables of a tenant at " + resource, e);
            return new Schema("", Set.of());
        }
    }

    /** The database and the schema. MariaDB and MySQL have one name for both. */
    private static String locate(Connection connection) throws SQLException {
        String schema = connection.getSchema();
        return connection.getCatalog() + "/" + (schema != null ? schema : connection.getCatalog());
    }
}
