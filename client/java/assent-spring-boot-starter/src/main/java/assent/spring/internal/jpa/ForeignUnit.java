package assent.spring.internal.jpa;

import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardBegin;
import assent.client.internal.Synchronizations;
import assent.jta.AssentJta;
import assent.jta.internal.Jdbc;
import assent.jta.internal.engine.Diagnostics;
import jakarta.persistence.EntityManagerFactory;
import jakarta.transaction.Transaction;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.Callable;
import javax.sql.DataSource;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.ConnectionHandle;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The data source of a JTA persistence unit whose pool is not assent's, so that no manager covers it. A guard on that pool lends
 * it the connection of its local transaction. Hibernate flushes only in a JTA transaction, so one runs within the local one.
 */
public final class ForeignUnit extends DelegatingDataSource {
    public final Object pool;

    private final AssentJta jta;
    private final EntityManagerFactory factory;

    ForeignUnit(AssentJta jta, EntityManagerFactory factory, DataSource source) {
        super(source);
        this.jta = jta;
        this.factory = factory;
        this.pool = DataSourceAlias.findPool(source);
    }

    @Override
    public Connection getConnection() throws SQLException {
        if (!(jta.isActive() && jta.getResource(this) instanceof ConnectionHandle lender)) {
            return super.getConnection();
        }
        Connection lent = lender.getConnection();
        return Jdbc.createProxy(Connection.class,
                (self, method, args) -> method.getName().equals("close") ? null : Jdbc.forward(lent, method, args));
    }

    /** Within the thread's JTA transaction, the units and their data sources use the connection of {@code source}. */
    public static void lend(List<ForeignUnit> units, DataSource source, ConnectionHandle lender) {
        units.stream().map(ForeignUnit::getTargetDataSource).distinct().forEach(alias -> DataSourceAlias.bind(alias, source));
        units.forEach(unit -> unit.jta.putResource(unit, lender));
    }

    /** The guard has begun a transaction on the units' pool. Returns what must precede its commit. */
    public static Runnable enlist(List<ForeignUnit> units, DataSource source, Connection connection) {
        AssentJta jta = units.get(0).jta;
        Transaction enclosing = jta.swap(null);
        Runnable restoreViews = enclosing == null ? () -> { } : Views.find().hide();
        Synchronizations.runAfterCompletion(Ordered.HIGHEST_PRECEDENCE, status -> {
            restoreViews.run();
            call(() -> resumeEnclosing(jta, enclosing));
        });
        GuardBegin.run(() -> call(() -> {
            jta.begin();
            return null;
        }));
        lend(units, source, () -> connection);
        for (ForeignUnit unit : units) {
            // That of open-in-view may have an earlier change that is only meant for display.
            if (TransactionSynchronizationManager.hasResource(unit.factory) && !ChangedSessions.hasChanges()) {
                EntityManagerFactoryUtils.getTransactionalEntityManager(unit.factory);
            }
        }
        return () -> call(() -> {
            if (jta.hasChangedRows()) {
                jta.diagnostics.report(Diagnostics.Finding.FOREIGN_EFFECT, null);
            }
            jta.commit();
            return null;
        });
    }

    private static Void resumeEnclosing(AssentJta jta, Transaction enclosing) throws Exception {
        try {
            if (jta.getTransaction() != null) {
                jta.rollback();
            }
        } finally {
            jta.swap(enclosing);
        }
        return null;
    }

    private static <T> T call(Callable<T> work) {
        try {
            return work.call();
        } catch (Exception e) {
            throw new IllegalStateException(e.getMessage(), e);
        }
    }
}
