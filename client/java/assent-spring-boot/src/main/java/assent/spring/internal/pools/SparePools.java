package assent.spring.internal.pools;

import com.zaxxer.hikari.HikariConfigMXBean;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.boot.jdbc.DataSourceUnwrapper;
import org.springframework.util.ClassUtils;

/**
 * Not part of the API. Further pools with the settings of one of HikariCP. A caller keeps its connection while it waits for a
 * step, a callback or a query, so those must not need one of the same pool. A step within a step is one level further on.
 */
public final class SparePools {
    private static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";
    private static final ThreadLocal<Integer> LEVEL = ThreadLocal.withInitial(() -> 0);

    private final Hikari pools;

    private SparePools(Object pool, String name) {
        this.pools = new Hikari((HikariDataSource) pool, name);
    }

    /** Null for any other data source. A subclass may do more than lend a connection. */
    static SparePools createFor(Object pool, String name) {
        return pool.getClass().getName().equals(HIKARI) ? new SparePools(pool, name) : null;
    }

    /** The maximum size of the pool behind a data source, or {@code otherwise} unless that is one of HikariCP. */
    public static int findSize(DataSource source, int otherwise) {
        int size = ClassUtils.isPresent(HIKARI, SparePools.class.getClassLoader()) ? Hikari.findSize(source) : 0;
        return size > 0 ? size : otherwise;
    }

    /** The thread takes its connections from the pools of this level, of which 0 is the application's. Returns the last one. */
    public static int selectLevel(int level) {
        int previous = LEVEL.get();
        LEVEL.set(level);
        return previous;
    }

    /** Null if the thread uses the application's pool. */
    Connection takeConnection() throws SQLException {
        return LEVEL.get() == 0 ? null : pools.takeConnection(LEVEL.get());
    }

    void close() {
        pools.close();
    }

    /** It is loaded only if HikariCP is present. */
    private record Hikari(HikariDataSource original, String name, Map<Integer, HikariDataSource> levels) {
        Hikari(HikariDataSource original, String name) {
            this(original, name, new ConcurrentHashMap<>());
        }

        static int findSize(DataSource source) {
            HikariConfigMXBean pool = DataSourceUnwrapper.unwrap(source, HikariConfigMXBean.class, HikariDataSource.class);
            return pool == null ? 0 : pool.getMaximumPoolSize();
        }

        Connection takeConnection(int level) throws SQLException {
            if (original.isClosed()) {
                return null;
            }
            HikariDataSource pool = levels.computeIfAbsent(level, this::copyPool);
            if (!Objects.equals(pool.getPassword(), original.getPassword())) { // the application has rotated them
                pool.setUsername(original.getUsername());
                pool.setPassword(original.getPassword());
            }
            return pool.getConnection();
        }

        private HikariDataSource copyPool(int level) {
            HikariDataSource copy = new HikariDataSource();
            original.copyStateTo(copy);
            copy.setPoolName(Objects.requireNonNullElse(original.getPoolName(), name) + "-assent-" + level);
            copy.setMinimumIdle(0);
            return copy;
        }

        void close() {
            levels.values().forEach(HikariDataSource::close);
        }
    }
}
