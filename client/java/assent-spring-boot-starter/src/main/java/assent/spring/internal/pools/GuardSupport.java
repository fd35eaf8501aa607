package assent.spring.internal.pools;

import assent.client.Call;
import assent.client.Guard;
import assent.client.internal.DataSourceAlias;
import assent.client.internal.GuardObserver;
import assent.client.internal.GuardScope;
import assent.jta.internal.GuardedThread;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.ChangedSessions;
import assent.spring.internal.jpa.ForeignUnit;
import java.sql.Connection;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What the guard needs of the starter: the propagation of methods within its effects, and the count of their writes. */
public final class GuardSupport implements GuardObserver, SmartInitializingSingleton {
    public volatile List<ForeignUnit> foreignUnits = List.of();
    private final ListableBeanFactory beans;

    public GuardSupport(ListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public void afterSingletonsInstantiated() {
        FailedLookups.install(beans);
    }

    @Override
    public Runnable enterGuard() {
        return GuardedThread.watch();
    }

    @Override
    public void noteEntry(Call call, Guard.Verdict verdict, Guard.Effect effect, int requestHash) {
        if (effect == null && verdict == Guard.Verdict.RUN && GuardedThread.find() != null
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            TransactionSynchronization mark = new TransactionSynchronization() { };
            TransactionSynchronizationManager.registerSynchronization(mark);
            GuardedThread.find().hasIdleEntry = () -> TransactionSynchronizationManager.isSynchronizationActive()
                    && TransactionSynchronizationManager.getSynchronizations().contains(mark)
                    && !(BootClasses.HAS_HIBERNATE && ChangedSessions.hasChanges());
        }
    }

    @Override
    public boolean hasChangedEntities() {
        return !BootClasses.HAS_HIBERNATE || ChangedSessions.hasChanges();
    }

    @Override
    public Runnable openScope(DataSource managed, DataSource source) {
        return ForeignScope.openGuard(new ForeignScope.Pool(managed, source, listUnits(source)));
    }

    @Override
    public Runnable enlistUnits(DataSource source, Connection connection) {
        List<ForeignUnit> units = listUnits(source);
        return units.isEmpty() || !GuardScope.isOpen() ? () -> { } : ForeignUnit.enlist(units, source, connection);
    }

    private List<ForeignUnit> listUnits(DataSource source) {
        return foreignUnits.stream().filter(unit -> unit.pool == DataSourceAlias.findPool(source)).toList();
    }
}
