package assent.spring.internal.steps;

import assent.client.AssentClient;
import assent.client.Guard;
import assent.client.internal.OwnSql;
import assent.client.internal.Queries;
import assent.client.internal.global.Engine;
import assent.client.internal.global.EnginePool;
import assent.spring.internal.DescribedDataSource;
import assent.spring.internal.pools.SparePools;
import com.fasterxml.jackson.databind.JsonNode;
import java.lang.System.Logger.Level;
import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.util.ClassUtils;

/** Creates the guard's table where steps and callers need it, and reads once what identifies that database. */
public final class StepDatabases {
    static final String TABLE = "assent_branch";
    /** The xid of the rows that describe the table itself; spec/core-protocol.md specifies them. */
    static final String OWN_XID = "assent-steps";
    static final String CLUSTER_ROW = "cluster ";

    private static final String NAME_TABLE =
            "select (pg_identify_object('pg_class'::regclass, 'assent_branch'::regclass, 0)).identity";
    private static final int TABLE_ACCESS_DENIED = 1142;

    private final Engine engine;
    /** Null with JTA. */
    private final LocalEngine local;
    /** The databases that are known to have the guard's table, by resource or, without JTA, by data source and tenant. */
    private final Map<Object, Database> ready = new ConcurrentHashMap<>();
    /** By the identities of those that have this cluster's row: how often the namespace had moved by then. */
    private final Map<String, Integer> recorded = new ConcurrentHashMap<>();
    private final Set<DataSource> used = ConcurrentHashMap.newKeySet();

    /**
     * @param resource the name of the pool
     * @param catalog the server's name of the database
     * @param table the qualified name of {@code assent_branch}
     * @param hasResults whether that table has the column {@code result}
     */
    public record Database(String resource, String catalog, String identity, String url, String table, boolean hasResults) {
    }

    StepDatabases(Engine engine) {
        this.engine = engine;
        this.local = engine instanceof LocalEngine own ? own : null;
    }

    /** Whether it is more than a pool, and so may choose a tenant's database or schema. */
    public static boolean mayBeRouted(DataSource source) {
        if (source.getClass() == LazyConnectionDataSourceProxy.class) {
            return mayBeRouted(((LazyConnectionDataSourceProxy) source).getTargetDataSource());
        }
        return !(DescribedDataSource.isPool(source)
                || ClassUtils.getUserClass(source).getName().equals("com.zaxxer.hikari.HikariDataSource"));
    }

    /** A pool of assent makes room for steps by itself. */
    int findSpareLevel() {
        return local == null ? 0 : local.findSpareLevel();
    }

    /** Those that have been prepared. */
    public Set<DataSource> listSources() {
        return Set.copyOf(used);
    }

    /** Returns the database to which the step's data source now leads, and creates the guard's table there. */
    public Database prepareDatabase(BoundStep step, boolean lacksTable) {
        try {
            if (local != null) {
                return prepareSource(step.dataSource, lacksTable || step.mayBeRouted());
            }
            EnginePool pool = step.dataSource.isWrapperFor(EnginePool.class) ? step.dataSource.unwrap(EnginePool.class) : null;
            step.method.require(pool != null && pool.engine() == engine, "its data source does not lead to a pool of assent");
            String resource = pool.name();
            Database database = ready.get(resource);
            if (database == null || lacksTable) {
                database = runApart(() -> createRows(resource, step.dataSource, pool));
                ready.put(resource, database);
            }
            return database;
        } catch (SQLException e) {
            throw new CannotGetJdbcConnectionException("the step " + step.method.name + " can neither find nor create the table "
                    + "assent_branch: " + e.getMessage(), e);
        }
    }

    /** Without JTA, nothing but a new connection shows where a data source leads. */
    public Database prepareSource(DataSource source, boolean looksAgain) throws SQLException {
        Database database = ready.get(source);
        if (database == null || looksAgain) {
            database = runApart(() -> createRows("", source, source));
            ready.put(source, database);
        }
        return database;
    }

    /** The first order of a tenant may find neither the table nor its rows. {@code connection} is that of the order. */
    Database prepareTenant(DataSource source, Connection connection, JsonNode context) throws SQLException {
        List<Object> tenant = Arrays.asList(source, connection.getMetaData().getURL(), connection.getCatalog(), context);
        Database database = ready.get(tenant);
        if (database == null) {
            database = runApart(() -> createRows("", source, source));
            ready.put(tenant, database);
        }
        return database;
    }

    /** Precedes the first guard row. Until this cluster has said which rows it needs, no other one may prune the table. */
    public void recordCluster(DataSource source, Database database, Supplier<AssentClient> client) throws SQLException {
        Integer moves = engine.client().movesFollowed();
        if (!moves.equals(recorded.get(database.identity()))) {
            String branch = CLUSTER_ROW + client.get().clusterIdentity();
            runApart(() -> runCommitted(source, connection -> findOrCreateToken(connection, branch, () -> 0)));
            recorded.put(database.identity(), moves);
        }
    }

    /** Spares the first order that work, for which it would need a second connection. */
    public void recordClusterEarly() {
        ready.forEach((key, database) -> {
            try {
                if (key instanceof DataSource source && !mayBeRouted(source)) {
                    recordCluster(source, database, engine::client);
                }
            } catch (SQLException | RuntimeException e) {
                StepRunner.LOG.log(Level.DEBUG, "The cluster's row is left to the first order", e);
            }
        });
    }

    /** Null unless it has been prepared. */
    public Database findPrepared(DataSource source) {
        return ready.get(source);
    }

    /** The work gets connections that are in no transaction of the application. */
    private <T> T runApart(OwnSql.Work<T> work) throws SQLException {
        int level = SparePools.selectLevel(findSpareLevel());
        try {
            return OwnSql.OTHER.run(() -> engine.runSuspended(work));
        } finally {
            SparePools.selectLevel(level);
        }
    }

    /** The statements of the library on one connection. */
    interface Statements<T> {
        T run(Connection connection) throws SQLException;
    }

    static <T> T runCommitted(DataSource source, Statements<T> statements) throws SQLException {
        try (Connection connection = source.getConnection()) {
            T result = statements.run(connection);
            if (!connection.getAutoCommit()) {
                connection.commit();
            }
            return result;
        }
    }

    /** The identity is that of the pool itself, because a data source around it may choose a tenant's schema. */
    private Database createRows(String resource, DataSource source, DataSource pool) throws SQLException {
        createMissingTable(source);
        if (pool != source) {
            createMissingTable(pool);
        }
        used.add(pool);
        return runCommitted(pool, connection -> {
            String catalog = String.valueOf(connection.getCatalog());
            DatabaseMetaData server = connection.getMetaData();
            if (local != null) {
                Guard.checkTable(connection);
            }
            String table = mayBeRouted(source) ? TABLE : server.getDatabaseProductName().equals("PostgreSQL")
                    ? Queries.findRow(connection, NAME_TABLE).get(0) : "`" + catalog.replace("`", "``") + "`.assent_branch";
            return new Database(resource, catalog, findOrCreateIdentity(connection), server.getURL(), table,
                    hasResultColumn(connection));
        });
    }

    private static boolean hasResultColumn(Connection connection) throws SQLException {
        try (PreparedStatement query = connection.prepareStatement("select * from assent_branch where 1 = 0")) {
            ResultSetMetaData columns = query.executeQuery().getMetaData();
            for (int i = 1; i <= columns.getColumnCount(); i++) {
                if (columns.getColumnName(i).equalsIgnoreCase("result")) {
                    return true;
                }
            }
            return false;
        }
    }

    static String findOrCreateIdentity(Connection connection) throws SQLException {
        return findOrCreateToken(connection, "database", () -> new SecureRandom().nextLong(1, 1L << 62));
    }

    static String findOrCreateToken(Connection connection, String branch, LongSupplier first) throws SQLException {
        String find = "select token from assent_branch where xid = ? and branch = ?";
        List<String> row = Queries.findRow(connection, find, OWN_XID, branch);
        if (row != null) {
            return row.get(0);
        }
        boolean isPostgresql = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        Queries.change(connection, "insert into assent_branch (xid, branch, state, token) values (?, ?, 0, ?) "
                + (isPostgresql ? "on conflict do nothing" : "on duplicate key update calls = calls + 1"), OWN_XID, branch,
                first.getAsLong());
        return Queries.findRow(connection, find, OWN_XID, branch).get(0);
    }

    /** Creating it needs a privilege even if it exists, and may collide with another instance. */
    static void createMissingTable(DataSource source) throws SQLException {
        if (!hasTable(source)) {
            try {
                Guard.unsigned(source).createTable();
            } catch (SQLException e) {
                if (!hasTable(source)) {
                    throw e;
                }
            }
        }
    }

    static boolean hasTable(DataSource source) throws SQLException {
        try (Connection connection = source.getConnection()) {
            return Queries.listRows(connection, "select 1 from assent_branch where 1 = 0").isEmpty();
        } catch (SQLException e) {
            if ("42501".equals(e.getSQLState()) || e.getErrorCode() == TABLE_ACCESS_DENIED) {
                throw new SQLException(e.getMessage() + ". Run: grant select, insert, update, delete on assent_branch to ACCOUNT",
                        e.getSQLState(), e.getErrorCode(), e);
            } else if (!isMissingTable(e)) {
                throw e;
            }
            return false;
        }
    }

    static boolean isMissingTable(SQLException e) {
        return String.valueOf(e.getSQLState()).matches("42P01|42S0.");
    }
}
