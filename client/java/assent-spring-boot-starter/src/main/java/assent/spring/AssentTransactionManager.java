package assent.spring;

import assent.client.internal.GuardScope;
import assent.client.internal.Synchronizations;
import assent.client.internal.Warnings;
import assent.jta.AssentJta;
import assent.spring.internal.BootClasses;
import assent.spring.internal.Mappers;
import assent.spring.internal.jpa.EntityManagers;
import assent.spring.internal.jta.HibernateInternals;
import assent.spring.internal.jta.JoinedMethods;
import assent.spring.internal.jta.Views;
import assent.spring.web.JoinedSynchronizations;
import assent.spring.web.SpringInternals;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.UserTransaction;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import javax.transaction.xa.XAException;
import org.apache.geronimo.transaction.manager.SetRollbackOnlyException;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryAware;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.Ordered;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.NestedTransactionNotSupportedException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * Spring's JTA transaction manager on an {@link AssentJta}. It also applies a transaction's isolation level, joins the entity
 * manager of open-in-view, and keeps the meaning of {@code readOnly} in a joined request.
 *
 * <h2>Spring Boot</h2>
 *
 * <p>When the starter provides JTA and the pools, the following holds:
 * <ul>
 * <li>An entry of {@code assent.datasources} is a bean with its name, so choose a name that no other bean has. An entry
 *     with the same URL and user as {@code spring.datasource} replaces that data source.
 * <li>Without a URL, {@code spring.datasource} is Spring Boot's embedded database, unless you exclude that
 *     auto-configuration.
 * <li>Of {@code spring.datasource.hikari}, {@code maximum-pool-size} applies. Settings that affect statements, such as
 *     {@code schema}, are refused, and the rest are ignored.
 * <li>A primary HikariCP bean fails the start, and so does a {@code Guard} bean on a data source that is no pool of
 *     assent. JPA and {@code JdbcTemplate} need one primary bean: add {@code @Primary} to a pool of assent, or set
 *     {@code assent.datasources.NAME.primary}.
 * <li>Your own {@code TransactionManager} fails the start, because it would replace the starter's. To have both, add a
 *     {@code @Primary} bean {@code new AssentTransactionManager(jta)}.
 * <li>Flyway may have its own {@code spring.flyway.user}. A schema that has only tables named {@code assent_*} counts as
 *     empty, so all migrations run, also with {@code baseline-on-migrate}. That needs Spring Boot's migration at the start,
 *     without a {@code FlywayMigrationStrategy}.
 * <li>{@code @DataJpaTest} uses the pools and JTA only with {@code @AutoConfigureTestDatabase(replace = NONE)}.
 * <li>H2 2.5, which Spring Boot 4.2 selects, cannot roll back the prepared transaction of a closed connection. For XA on
 *     H2, set {@code h2.version} to 2.3.232. Use H2 only for tests, because it rolls back prepared branches when its pool
 *     closes.
 * <li>The starter binds the Micrometer meters {@code assent.jta.*} and {@code assent.connections.*}.
 * </ul>
 *
 * <h2>Transaction attributes</h2>
 * <ul>
 * <li>The {@code isolation} of a transaction applies to all its databases.
 * <li>A method within a step or a guard's effect runs at the isolation level of that transaction. Put the level on the
 *     step, or use a static method of {@code Guard}.
 * <li>{@code REQUIRES_NEW} does not see the suspended transaction's writes. Without a {@code timeout}, it gets the timeout
 *     of the suspended transaction if that is longer than the default.
 * <li>{@code NESTED}, which Spring Boot uses for jOOQ's {@code transaction()}, sets no savepoint, and is refused within
 *     another transactional method. As the outermost method of a joined request, step, callback or effect, it takes part
 *     like {@code REQUIRED}.
 * </ul>
 *
 * <h2>Joined requests</h2>
 *
 * <p>A request that joins its caller's transaction runs in one JTA transaction:
 * <ul>
 * <li>After each outermost {@code @Transactional} method, {@code BEFORE_COMMIT} listeners run, and Hibernate and MyBatis
 *     flush. Without open-in-view, the next method has an empty persistence context. A change of an entity outside such a
 *     method is refused.
 * <li>{@code isolation} fails once a database has been used, and so does {@code NEVER}. In place of a method's
 *     {@code timeout}, the caller's remaining time applies, up to {@code assent.transaction-timeout}.
 * <li>{@code afterCompletion()} gets {@code STATUS_UNKNOWN}, because the decision comes later.
 * <li>An asynchronous handler fails, with a heuristic outcome.
 * <li>A client that follows a handler's 303 after an XA write fails, because its {@code GET} would miss the write.
 * </ul>
 *
 * <p>For other frameworks, {@link assent.jta.AssentPropagation} implements the calling and the joining side.
 *
 * <h2>Declared steps</h2>
 *
 * <p>Steps also work within a JTA transaction, with these differences:
 * <ul>
 * <li>The starter must provide the pool and the transaction manager, or the application does not start.
 * <li>A caller's own writes are an XA branch. Register that database, name it in {@code assent.datasource-resource} or
 *     {@code assent.datasources}, and run {@code assentctl resource test}.
 * <li>Steps share their callers' pool, and one step at a time may exceed a full pool's limit.
 * <li>On MariaDB and MySQL, let the caller write to {@code assent_branch} in its database. Otherwise even a rollback to a
 *     savepoint that was set after a step fails the commit.
 * <li>A step that is called without its proxy, as on {@code this}, throws at its first SQL statement.
 * </ul>
 *
 * <h2>Hibernate</h2>
 * <ul>
 * <li>Hibernate finds the manager by itself, also without Spring. The JTA platform of another manager is refused.
 * <li>A flush that fails at the commit throws {@code UnexpectedRollbackException}, with Spring's exception, such as
 *     {@code OptimisticLockingFailureException} or {@code DataIntegrityViolationException}, among its causes. Call
 *     {@code flush()} to get that exception itself.
 * <li>The entity manager of open-in-view joins each transaction, and then also writes the entities that were changed
 *     before that transaction. {@code REQUIRES_NEW} and {@code NOT_SUPPORTED} have their own entity manager within a
 *     transaction and in its listeners and synchronizations.
 * <li>Change the entities of a resource-local persistence unit in its own transactions. A JTA transaction that changes one
 *     cannot commit.
 * <li>{@code EntityManager.find()} throws if its query fails, also in a transaction that can only roll back, where
 *     Hibernate would return null.
 * <li>A cursor that outlives its transaction, such as that of Spring Batch's {@code JpaCursorItemReader}, fails, because
 *     Hibernate returns its connection under JTA. Use a paging reader.
 * <li>Hibernate chooses a tenant's schema at its first use in a transaction, and not at the begin as with
 *     {@code JpaTransactionManager}. So give {@code JdbcTemplate} a data source that chooses the schema too.
 * </ul>
 *
 * <h2>Routing data sources</h2>
 *
 * <p>Spring keeps a transaction's first connection. After a change of target, other than to or from a read-only replica, a
 * query is therefore refused, and a write rolls the transaction back. With Hibernate, call {@code flush()} and
 * {@code clear()} before the change: if the router is an {@code AbstractRoutingDataSource}, a persistence unit bean
 * refuses to write an entity to another database. For a transfer between shards, use the pools' own beans.
 */
public class AssentTransactionManager extends JtaTransactionManager implements BeanFactoryAware {
    /** The resource of a joined request, a step or an effect that is the status of its latest outermost method. */
    private static final Object OUTERMOST_METHOD = new Object();

    private static final String LEFT = "the application has committed or suspended the JTA transaction within a transactional "
            + "method, so its work may have stayed, and later statements have committed by themselves. Leave that to Spring, and "
            + "use REQUIRES_NEW or NOT_SUPPORTED";
    private static final Field SUSPENDED_RESOURCES =
            SpringInternals.findField(DefaultTransactionStatus.class.getName(), "suspendedResources", Object.class);
    private static final Field NEW_SYNCHRONIZATION =
            SpringInternals.findField(DefaultTransactionStatus.class.getName(), "newSynchronization", boolean.class);

    private final transient AssentJta jta;
    /** The outermost transaction that the thread is ending. JTA no longer has it while its listeners run. */
    private final transient ThreadLocal<Ending> ending = new ThreadLocal<>();
    /** In seconds, the longest of the thread's suspended transactions if that exceeds the default. Inner ones inherit it. */
    private final transient ThreadLocal<Integer> suspendedTimeout =
            ThreadLocal.withInitial(() -> TransactionDefinition.TIMEOUT_DEFAULT);
    private transient ListableBeanFactory beans;

    private record Suspended(Object transaction, Runnable restoreViews, int outerTimeout) {
    }

    private record Ending(Object transaction, Views views) {
    }

    /** If a {@code NESTED} method takes part in the thread's transaction, it has the status with which it does so. */
    private static final class Scope extends JtaTransactionObject {
        private TransactionStatus participation;
        /** Null once Spring has begun to end it. */
        private Transaction begun;
        /** Whether its method was called within the effect of a guard on another pool. */
        private final boolean isInLocalEffect = GuardScope.isOpen();
        private Runnable restoreViews = () -> { };
        private Runnable closeEntityManagers = () -> { };

        Scope(UserTransaction transaction) {
            super(transaction);
        }
    }

    public AssentTransactionManager(AssentJta jta) {
        super(jta, jta);
        this.jta = jta;
        setTransactionSynchronizationRegistry(jta);
        setAllowCustomIsolationLevels(true);
        if (BootClasses.HAS_HIBERNATE) {
            HibernateInternals.checkFields();
        }
    }

    @Override
    public void setBeanFactory(BeanFactory factory) {
        beans = factory instanceof ListableBeanFactory listable ? listable : null;
    }

    /** Every transactional method passes here, also one whose entities are written only at the commit. */
    @Override
    protected Object doGetTransaction() {
        jta.checkCaller();
        JoinedSynchronizations.dropEndedResources();
        return super.doGetTransaction();
    }

    @Override
    protected JtaTransactionObject doGetJtaTransaction(UserTransaction transaction) {
        return new Scope(transaction);
    }

    /** Without the library's transaction around it, an outermost {@code NESTED} method would be like a {@code REQUIRED} one. */
    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {
        if (transaction instanceof Scope scope && scope.isInLocalEffect && !definition.isReadOnly()
                && definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_REQUIRES_NEW) {
            throw new IllegalTransactionStateException("a JTA transaction cannot take part in the effect of a guard on another "
                    + "pool. Give the guard a pool of assent");
        }
        if (definition.getPropagationBehavior() == TransactionDefinition.PROPAGATION_REQUIRES_NEW && ending.get() != null
                && transaction instanceof Scope scope) {
            scope.restoreViews = ending.get().views.hide();
            try {
                super.doBegin(transaction, definition);
            } catch (RuntimeException | Error e) {
                scope.restoreViews.run();
                throw e;
            }
        } else if (definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_NESTED || !jta.isActive()) {
            super.doBegin(transaction, definition);
        } else if (transaction instanceof Scope scope && isOutsideMethods()
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            DefaultTransactionDefinition required = new DefaultTransactionDefinition(definition);
            required.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRED);
            scope.participation = getTransaction(required);
        } else {
            throw new NestedTransactionNotSupportedException("JTA implementation does not support nested transactions, which "
                    + "Propagation.NESTED and jOOQ's transaction() need within another one. Use PROPAGATION_REQUIRED, call jOOQ "
                    + "without transaction(), or set a savepoint on the connection of each database",
                    new NotSupportedException("Nested Transactions are not supported"));
        }
    }

    private boolean isOutsideMethods() {
        return jta.isLibraryTransaction()
                && !(jta.getResource(OUTERMOST_METHOD) instanceof TransactionStatus method && !method.isCompleted());
    }

    private static TransactionStatus findParticipation(DefaultTransactionStatus status) {
        return status.hasTransaction() && status.getTransaction() instanceof Scope scope ? scope.participation : null;
    }

    /** Spring would take the absence of its transaction for a rollback. */
    private boolean hasLeftTransaction(DefaultTransactionStatus status) {
        if (!(status.getTransaction() instanceof Scope scope)) {
            return false;
        }
        Transaction begun = scope.begun;
        scope.begun = null;
        try {
            jta.reclaim(begun);
        } catch (SystemException e) {
            throw new TransactionSystemException("cannot roll back a transaction that the application has left open", e);
        }
        return jta.hasLeft(begun);
    }

    private void noteEnding(DefaultTransactionStatus status) {
        if (BootClasses.HAS_JPA && ending.get() == null) {
            ending.set(new Ending(status.getTransaction(), Views.find()));
        }
    }

    @Override
    protected void doCleanupAfterCompletion(Object transaction) {
        if (ending.get() != null && ending.get().transaction == transaction) {
            ending.remove();
        }
        if (transaction instanceof Scope scope) {
            scope.closeEntityManagers.run();
            scope.restoreViews.run();
        }
    }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {
        TransactionStatus participation = findParticipation(status);
        if (participation == null) {
            noteEnding(status);
            if (hasLeftTransaction(status)) {
                Warnings.JTA.logOnce("A transaction was rolled back, but {0}", LEFT);
            }
            super.doRollback(status);
        } else if (!participation.isCompleted()) {
            rollback(participation);
        }
    }

    @Override
    protected void doJtaBegin(JtaTransactionObject transaction, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        int timeout = determineTimeout(definition) != TransactionDefinition.TIMEOUT_DEFAULT ? determineTimeout(definition)
                : suspendedTimeout.get();
        try {
            super.doJtaBegin(transaction, withTimeout(definition, timeout));
        } finally {
            if (timeout != TransactionDefinition.TIMEOUT_DEFAULT) {
                jta.setTransactionTimeout(0); // JTA would apply it to the thread's later transactions too
            }
        }
        if (transaction instanceof Scope scope) {
            scope.begun = jta.getTransaction();
        }
        if (definition.getPropagationBehavior() == TransactionDefinition.PROPAGATION_REQUIRES_NEW) {
            jta.requireTransaction().markSeparate();
        }
        if (definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setTransactionIsolation(definition.getIsolationLevel());
        }
    }

    private static TransactionDefinition withTimeout(TransactionDefinition definition, int seconds) {
        DefaultTransactionDefinition copy = new DefaultTransactionDefinition(definition);
        copy.setTimeout(seconds);
        return copy;
    }

    /** Spring suspends the entity manager of open-in-view only if it has joined it, which it has not in a joined request. */
    @Override
    protected Object doSuspend(Object transaction) {
        int outer = suspendedTimeout.get();
        Duration own = jta.isActive() ? jta.activeTransaction().cluster().timeout() : Duration.ZERO;
        Suspended suspended;
        if (BootClasses.HAS_JPA && !jta.isJoined()) {
            suspended = new Suspended(super.doSuspend(transaction), Views.find().hide(), outer);
        } else {
            Map<Object, Object> views = BootClasses.HAS_JPA ? EntityManagers.unbindViews() : Map.of();
            suspended = new Suspended(super.doSuspend(transaction),
                    () -> views.forEach(TransactionSynchronizationManager::bindResource), outer);
        }
        if (own.compareTo(jta.defaultTimeout()) > 0) {
            suspendedTimeout.set(Math.max(outer, (int) own.toSeconds()));
        }
        return suspended;
    }

    @Override
    protected void doResume(Object transaction, Object suspended) {
        suspendedTimeout.set(((Suspended) suspended).outerTimeout);
        ((Suspended) suspended).restoreViews.run();
        super.doResume(transaction, ((Suspended) suspended).transaction);
    }

    /** Spring ignores the level of a method that takes part in a transaction, as all do in a joined request. */
    @Override
    protected void prepareSynchronization(DefaultTransactionStatus status, TransactionDefinition definition) {
        if (findParticipation(status) != null) {
            return;
        }
        if (status.hasTransaction() && definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            jta.setJoinedIsolation(definition.getIsolationLevel());
        }
        boolean suspends = definition.getPropagationBehavior() == TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
        boolean hidesViews = suspends && ending.get() != null && !ending.get().views.holders().isEmpty();
        if (hidesViews && !status.isNewSynchronization() && TransactionSynchronizationManager.isActualTransactionActive()) {
            // In afterCommit(), Spring finds no JTA transaction to suspend, and would not report this scope's end.
            ReflectionUtils.setField(SUSPENDED_RESOURCES, status, suspend(null));
            ReflectionUtils.setField(NEW_SYNCHRONIZATION, status, true);
        }
        super.prepareSynchronization(status, definition);
        if (hidesViews && status.isNewSynchronization()) {
            Runnable restoreViews = ending.get().views.hide();
            Synchronizations.runAfterCompletion(Ordered.LOWEST_PRECEDENCE, outcome -> restoreViews.run());
        }
        if (status.hasTransaction() && definition.getPropagationBehavior() != TransactionDefinition.PROPAGATION_SUPPORTS
                && !status.isNewTransaction() && isOutsideMethods()) {
            jta.putResource(OUTERMOST_METHOD, status);
        }
        if (isInJoinedRequest(status)) {
            JoinedMethods.find(jta, beans).enter(status, definition);
        } else if (BootClasses.HAS_JPA && status.hasTransaction() && status.isNewSynchronization()) {
            joinEntityManagers();
        }
    }

    @Override
    protected void prepareForCommit(DefaultTransactionStatus status) {
        if (findParticipation(status) != null) {
            return;
        }
        if (status.isNewTransaction()) {
            Mappers.evictLater(false);
        }
        if (isInJoinedRequest(status)) {
            boolean wasMarked = jta.getRollbackOnly();
            try {
                JoinedMethods.find(jta, beans).leave(status);
            } catch (RuntimeException e) {
                if (!wasMarked) { // Hibernate has marked the transaction without a cause
                    jta.requireTransaction().explainMark(e);
                }
                throw e;
            }
        } else if (BootClasses.HAS_HIBERNATE && status.isNewTransaction() && status.isNewSynchronization()
                && status.getTransaction() instanceof Scope scope && SpringInternals.countCallbacks() > 0) {
            scope.closeEntityManagers = HibernateInternals.keepOpen();
        }
    }

    /**
     * Hibernate flushes within the commit, where Spring does not translate its exceptions. Programs may catch
     * {@link UnexpectedRollbackException}, so the translation becomes its cause.
     */
    @Override
    protected void doCommit(DefaultTransactionStatus status) {
        if (findParticipation(status) != null) {
            commit(findParticipation(status));
            return;
        }
        noteEnding(status);
        if (hasLeftTransaction(status)) {
            throw new TransactionSystemException(LEFT);
        }
        try {
            super.doCommit(status);
        } catch (UnexpectedRollbackException e) {
            RuntimeException translated = BootClasses.HAS_HIBERNATE && e.getCause() instanceof RollbackException rollback
                    ? HibernateInternals.translateFailure(rollback.getCause()) : null;
            if (translated == null) {
                throw e.getCause() == null ? e : new UnexpectedRollbackException("JTA transaction unexpectedly rolled back: "
                        + explainRollback(e.getCause()), markConflict(e.getCause()));
            }
            throw new UnexpectedRollbackException(
                    "JTA transaction rolled back, because its entities could not be written: " + translated.getMessage(),
                    new RollbackException(e.getCause().getMessage()).initCause(translated));
        }
    }

    /** Spring Retry looks among the causes for the exception that a local transaction would have thrown. */
    private static Throwable markConflict(Throwable error) {
        if (NestedExceptionUtils.getMostSpecificCause(error) instanceof SQLException root
                && String.valueOf(root.getSQLState()).matches("40001|40P01") && error instanceof RollbackException) {
            return new RollbackException(error.getMessage()).initCause(new CannotAcquireLockException(root.getMessage(), error));
        }
        return error;
    }

    /** The outer exceptions only name the phase of the commit. */
    private static String explainRollback(Throwable error) {
        if (error instanceof SetRollbackOnlyException) {
            return "a method within it has failed or asked for a rollback";
        }
        return error.getCause() != null && (error instanceof RollbackException || error instanceof XAException)
                ? explainRollback(error.getCause()) : Objects.requireNonNullElse(error.getMessage(), error.toString());
    }

    private boolean isInJoinedRequest(DefaultTransactionStatus status) {
        return status.hasTransaction() && !status.isNewSynchronization() && jta.isJoined()
                && TransactionSynchronizationManager.isSynchronizationActive();
    }

    /** An exception from here would leave the transaction on its thread, since the caller has no status to roll back. */
    private void joinEntityManagers() {
        try {
            EntityManagers.joinBound();
        } catch (RuntimeException e) {
            logger.error("Cannot join an entity manager, so the transaction can only roll back", e);
            jta.setRollbackOnly();
        }
    }
}
