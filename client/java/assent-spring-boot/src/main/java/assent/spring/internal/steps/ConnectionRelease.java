package assent.spring.internal.steps;

import assent.spring.internal.BootClasses;
import assent.spring.internal.LocalManagers;
import assent.spring.internal.jpa.EntityManagers;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.JdbcTransactionObjectSupport;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.orm.jpa.vendor.HibernateJpaDialect;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.support.DefaultTransactionStatus;

/**
 * Returns the connection of a transaction that has ended to its pool. Spring has no hook after its own release, and with
 * open-in-view Hibernate keeps the connection until the end of the request. Later code gets another one on demand.
 */
final class ConnectionRelease {
    private ConnectionRelease() {
    }

    /** After a failure, Spring releases the connection as usual. */
    static void release(TransactionExecution status, DataSource source, Connection connection) {
        if (!(((DefaultTransactionStatus) status).getTransaction() instanceof JdbcTransactionObjectSupport transaction)
                || !transaction.hasConnectionHolder()) {
            return;
        }
        try {
            if (!LocalManagers.isLentByOrm(transaction.getConnectionHolder())) {
                releaseOfJdbc(transaction, source, connection);
            } else if (BootClasses.HAS_HIBERNATE) {
                Hibernate.release(transaction, connection);
            }
        } catch (SQLException | RuntimeException e) {
            StepRunner.LOG.log(Level.DEBUG, "Cannot release a connection before its rollback is reported", e);
        }
    }

    private static void releaseOfJdbc(JdbcTransactionObjectSupport transaction, DataSource source, Connection connection)
            throws SQLException {
        Boolean hadAutoCommit = LocalManagers.findAutoCommit(transaction).orElse(null);
        if (hadAutoCommit == null) {
            return;
        }
        LazyConnectionDataSourceProxy lazy = new LazyConnectionDataSourceProxy(source);
        lazy.setDefaultAutoCommit(hadAutoCommit);
        lazy.setDefaultTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED); // or it would ask the database
        Connection substitute = lazy.getConnection();
        substitute.setAutoCommit(false);
        LocalManagers.replaceConnection(transaction.getConnectionHolder(), substitute);
        try (connection) {
            if (hadAutoCommit) {
                connection.setAutoCommit(true);
            }
            reset(transaction, connection);
        }
    }

    private static void reset(JdbcTransactionObjectSupport transaction, Connection connection) {
        DataSourceUtils.resetConnectionAfterTransaction(connection, transaction.getPreviousIsolationLevel(),
                transaction.isReadOnly());
    }

    /** This class is loaded only if Hibernate is present. */
    private static final class Hibernate {
        static void release(JdbcTransactionObjectSupport transaction, Connection connection) throws SQLException {
            for (Object each : EntityManagers.listSessions()) {
                if (each instanceof SharedSessionContractImplementor session) {
                    var logical = session.getJdbcCoordinator().getLogicalConnection();
                    if (logical.isPhysicallyConnected() && logical.getPhysicalConnection() == connection) {
                        resetSession(transaction, connection);
                        transaction.getConnectionHolder().requested();
                        transaction.getConnectionHolder().released(); // it forgets the connection
                        logical.manualDisconnect();
                    }
                }
            }
        }

        /** The dialect of the JPA manager keeps the earlier isolation level by itself. */
        private static void resetSession(JdbcTransactionObjectSupport transaction, Connection connection) {
            LocalManagers.findDialectData(transaction)
                    .ifPresentOrElse(new HibernateJpaDialect()::cleanupTransaction, () -> reset(transaction, connection));
        }
    }
}
