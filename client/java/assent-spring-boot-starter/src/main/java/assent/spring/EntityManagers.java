package assent.spring;

import jakarta.persistence.EntityManager;
import java.util.Map;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.orm.jpa.DefaultJpaDialect;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaDialect;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The entity managers of the current transaction. This class is loaded only if JPA is present. */
final class EntityManagers {
    private EntityManagers() {
    }

    /** Flushes as the commit would, and throws what it would throw. */
    static void flushJoined() {
        Map.copyOf(TransactionSynchronizationManager.getResourceMap()).forEach((factory, resource) -> {
            if (resource instanceof EntityManagerHolder holder && isFlushedAtCommit(holder.getEntityManager())) {
                try {
                    holder.getEntityManager().flush();
                } catch (RuntimeException e) {
                    JpaDialect dialect = factory instanceof EntityManagerFactoryInfo info ? info.getJpaDialect() : null;
                    throw DataAccessUtils.translateIfNecessary(e, dialect != null ? dialect : new DefaultJpaDialect());
                }
            }
        });
    }

    private static boolean isFlushedAtCommit(EntityManager manager) {
        return manager.isOpen() && manager.isJoinedToTransaction()
                && !"MANUAL".equals(String.valueOf(manager.getProperties().get("org.hibernate.flushMode")));
    }
}
