package assent.spring.internal;

import assent.spring.web.SpringInternals;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.SimpleConnectionHandle;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.TransactionManager;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. What Spring's managers for JDBC, JPA and Hibernate have in common, although no interface says so. */
public final class LocalManagers {
    private static final Field IS_ACTIVE =
            SpringInternals.findField(ConnectionHolder.class.getName(), "transactionActive", boolean.class);
    private static final Method SET_CONNECTION =
            SpringInternals.findMethod(ConnectionHolder.class, "setConnection", Connection.class);
    private static final Field RESTORES_AUTO_COMMIT = SpringInternals.findField(
            DataSourceTransactionManager.class.getName() + "$DataSourceTransactionObject", "mustRestoreAutoCommit",
            boolean.class);
    /** Null without JPA. */
    private static final Field DIALECT_DATA = !BootClasses.HAS_JPA ? null : SpringInternals.findField(
            "org.springframework.orm.jpa.JpaTransactionManager$JpaTransactionObject", "transactionData", Object.class);

    private LocalManagers() {
    }

    /** Null if it has none. */
    public static DataSource findDataSource(TransactionManager manager) {
        Method getter = ReflectionUtils.findMethod(manager.getClass(), "getDataSource");
        return getter != null && getter.trySetAccessible()
                && ReflectionUtils.invokeMethod(getter, manager) instanceof DataSource source ? source : null;
    }

    /** Whether a manager commits this connection. Spring also binds one that is merely used within another transaction. */
    public static boolean isManaged(ConnectionHolder holder) {
        return isLentByOrm(holder) || (Boolean) ReflectionUtils.getField(IS_ACTIVE, holder);
    }

    public static boolean isLentByOrm(ConnectionHolder holder) {
        return holder.getConnectionHandle() != null && !(holder.getConnectionHandle() instanceof SimpleConnectionHandle);
    }

    /** Spring's JDBC manager, and all who ask for the transaction's connection, use this one from now on. */
    public static void replaceConnection(ConnectionHolder holder, Connection connection) {
        ReflectionUtils.invokeMethod(SET_CONNECTION, holder, connection);
    }

    /** Whether Spring's JDBC manager has turned auto-commit off. Empty for the transaction of another manager. */
    public static Optional<Boolean> findAutoCommit(Object transaction) {
        return readField(RESTORES_AUTO_COMMIT, transaction).map(Boolean.class::cast);
    }

    /** What the dialect of Spring's JPA manager restores at the end. Empty for the transaction of another manager. */
    public static Optional<Object> findDialectData(Object transaction) {
        return DIALECT_DATA == null ? Optional.empty() : readField(DIALECT_DATA, transaction);
    }

    private static Optional<Object> readField(Field field, Object owner) {
        return Optional.of(owner).filter(field.getDeclaringClass()::isInstance).map(own -> ReflectionUtils.getField(field, own));
    }

    /** A router without a current target may be unable to say what it wraps. */
    public static boolean isRouter(DataSource source) {
        try {
            return source.isWrapperFor(AbstractRoutingDataSource.class);
        } catch (SQLException | RuntimeException e) {
            return true;
        }
    }
}
