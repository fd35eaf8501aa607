package assent.steps;

import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static assent.steps.StepsTest.assertRefused;
import static assent.steps.StepsTest.collectWarnings;
import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.jta.AssentPropagation;
import assent.jta.AssentPropagation.UnseenWritePolicy;
import assent.jta.DoubtfulWork;
import assent.jta.internal.Jdbc;
import assent.steps.Shop.Code;
import assent.steps.Shop.Way;
import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import java.util.Set;
import java.util.function.IntConsumer;
import org.apache.ibatis.annotations.Select;
import org.apache.ibatis.annotations.Update;
import org.apache.ibatis.session.ExecutorType;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.service.spi.EventListenerGroup;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostCommitUpdateEventListener;
import org.hibernate.event.spi.PostUpdateEventListener;
import org.mybatis.spring.SqlSessionFactoryBean;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.core.task.AsyncTaskExecutor;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.web.client.RestTemplate;

/** A joined request commits later than its methods end. It has the rows that it would have alone, or it is reported. */
record LateCommitChecks(Service s) {
    interface Balances {
        @Select("select balance from account where id = #{id}")
        long read(int id);

        @Update("update account set balance = #{balance} where id = #{id}")
        void write(int id, long balance);
    }

    static Balances createMapper(Service service, ExecutorType type) throws Exception {
        SqlSessionFactoryBean factory = new SqlSessionFactoryBean();
        factory.setDataSource(service.jdbc().getDataSource());
        factory.getObject().getConfiguration().addMapper(Balances.class);
        return new SqlSessionTemplate(factory.getObject(), type).getMapper(Balances.class);
    }

    void run() throws Exception {
        boolean isPostgresql = s.database.startsWith("jdbc:postgresql");
        checkMappersAndListeners();
        if (isPostgresql) { // this service has no open-in-view
            checkEntities();
            checkAdvisoryLock();
        }
        checkMonitor();
        checkOpenMethods();
        checkReplays();
        checkPostCommitListeners();
        AssentPropagation propagation = new AssentPropagation(s.jta, List.of(Service.KEY));
        propagation.setUnseenWritePolicy(UnseenWritePolicy.REFUSE);
        try {
            checkRefusals(isPostgresql);
            checkWarnings(isPostgresql);
            propagation.setUnseenWritePolicy(UnseenWritePolicy.ALLOW);
            assertFinds(s, null, () -> join(() -> List.of(1, 2).forEach(n -> s.stock.add(openAccount(s.database), n, Way.JDBC))));
        } finally {
            propagation.setUnseenWritePolicy(UnseenWritePolicy.WARN);
        }
    }

    private void join(Code handler) {
        s.run(true, () -> s.call(s, handler));
    }

    /** The same handler alone and joined. */
    private void compare(long expected, IntConsumer handler) {
        int alone = openAccount(s.database);
        int joined = openAccount(s.database);
        handler.accept(alone);
        join(() -> handler.accept(joined));
        assertEquals(List.of(expected, expected), List.of(readBalance(s.database, alone), readBalance(s.database, joined)));
    }

    private void checkMappersAndListeners() throws Exception {
        Balances simple = createMapper(s, ExecutorType.SIMPLE);
        Balances batch = createMapper(s, ExecutorType.BATCH);
        compare(15, id -> {
            simple.read(id);
            s.jdbc().update("update account set balance = 5 where id = ?", id);
            simple.write(id, simple.read(id) + 10);
        });
        compare(15, id -> {
            s.run(true, () -> batch.write(id, 10));
            s.stock.add(id, 5, Way.JDBC);
        });
        compare(15, id -> {
            s.run(true, () -> s.context.publishEvent(new Shop.BeforeCommit(() -> s.stock.add(id, 5, Way.JDBC))));
            s.run(true, () -> simple.write(id, simple.read(id) * 3));
        });
    }

    private void checkEntities() {
        compare(20, id -> List.of(Way.JPA, Way.JDBC, Way.JPA, Way.JDBC).forEach(way -> s.stock.add(id, 5, way)));
        compare(10, id -> {
            s.stock.load(id).balance += 10;
            s.stock.add(id, 10, Way.JPA);
        });
        List<String> warnings = collectWarnings("assent.spring", "A joined request has changed", () -> compare(0, id -> {
            Shop.Account saved = s.stock.load(id);
            saved.balance += 10;
            s.run(true, () -> SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class))
                    .merge(saved));
            s.stock.add(id, -10, Way.JPA);
        }));
        assertEquals(List.of(), warnings);
        int account = openAccount(s.database);
        join(() -> { // it relies on the request's transaction
            Shop.Account earlier = s.stock.load(account);
            s.run(true, () -> earlier.balance += 10);
        });
        assertEquals(10, readBalance(s.database, account));
    }

    private void checkAdvisoryLock() {
        String attempt = "select pg_try_advisory_xact_lock(7)";
        s.run(true, () -> {
            s.call(s, () -> s.jdbc().queryForList(attempt));
            assertEquals(false, Service.connect(s.database).queryForObject(attempt, Boolean.class));
        });
        assertEquals(true, Service.connect(s.database).queryForObject(attempt, Boolean.class));
        Code job = () -> s.call(s, () -> s.run(true, () -> {
            if (s.jdbc().queryForObject(attempt, Boolean.class)) {
                s.stock.add(openAccount(s.database), 1, Way.JDBC);
            }
        }));
        assertFinds(s, null, () -> s.run(true, job));
        assertFinds(s, "tries a lock", () -> s.run(true, () -> List.of(job, job).forEach(Shop::run)));
    }

    private void checkReplays() {
        s.jta.setIntendedWork(Set.of());
        try {
            for (String query : List.of("", "?replay=1")) {
                assertEquals(!query.isEmpty(), Findings.collect(() -> s.run(true,
                        () -> s.context.getBean(RestTemplate.class).postForEntity(s.url + "/run/0" + query, null, String.class)))
                        .toString().contains("a filter or interceptor reports success"));
            }
        } finally {
            s.jta.setIntendedWork(Set.of(DoubtfulWork.FAILED_REQUESTS));
        }
    }

    private void checkOpenMethods() {
        int account = openAccount(s.database);
        PlatformTransactionManager manager = s.context.getBean(PlatformTransactionManager.class);
        for (boolean ends : List.of(true, false)) {
            assertFinds(s, ends ? null : "neither commit() nor rollback()", () -> join(() -> {
                TransactionStatus status = manager.getTransaction(null);
                s.stock.add(account, 1, Way.JDBC);
                if (ends) {
                    manager.commit(status);
                }
            }));
        }
    }

    private void checkPostCommitListeners() {
        int account = openAccount(s.database);
        EventListenerGroup<PostUpdateEventListener> listeners = s.context.getBean(EntityManagerFactory.class)
                .unwrap(SessionFactoryImplementor.class).getEventEngine().getListenerRegistry()
                .getEventListenerGroup(EventType.POST_COMMIT_UPDATE);
        listeners.appendListener(Jdbc.createProxy(PostCommitUpdateEventListener.class, (self, method, args) -> true));
        try {
            assertFinds(s, null, () -> s.stock.add(account, 1, Way.JPA));
            assertFinds(s, null, () -> join(() -> s.stock.load(account)));
            assertFinds(s, "post-commit listeners", () -> join(() -> s.stock.add(account, 1, Way.JPA)));
        } finally {
            listeners.clearListeners();
        }
    }

    private void checkMonitor() {
        int account = openAccount(s.database);
        Object lock = new Object();
        for (boolean aroundStep : List.of(true, false)) {
            assertFinds(s, aroundStep ? null : "the synchronized block", () -> join(() -> {
                synchronized (lock) {
                    if (aroundStep) {
                        s.stock.runScripted(account, Shop.store(() -> s.run(true, () -> { })), 0);
                    } else {
                        s.run(true, () -> s.stock.add(account, 1, Way.JDBC));
                    }
                }
            }));
        }
        for (boolean writes : List.of(false, true)) {
            assertFinds(s, writes ? "the synchronized block" : null, () -> s.run(true, () -> {
                synchronized (lock) { // the caller's
                    s.call(s, writes ? () -> s.stock.add(account, 1, Way.JDBC) : () -> { });
                }
            }));
        }
    }

    private void checkRefusals(boolean isPostgresql) {
        int account = openAccount(s.database);
        Code write = () -> s.stock.add(account, 1, Way.JDBC);
        String select = "select * from account where id = " + account;
        assertRefused("does not learn it", () -> join(() -> s.context.publishEvent(new Shop.Receipt(1, ""))));
        assertRefused("does not learn it", () -> join(() -> TransactionSynchronizationManager.registerSynchronization(
                new TransactionSynchronization() {
                    @Override
                    public void afterCompletion(int status) {
                    }
                })));
        assertRefused("hands work to another thread", () -> join(() -> {
            write.run();
            s.context.getBean("applicationTaskExecutor", AsyncTaskExecutor.class)
                    .submit(() -> s.jdbc().queryForList(select)).get();
        }));
        assertRefused("ends before its caller commits", () -> join(() -> {
            s.jdbc().queryForList(isPostgresql ? "select pg_advisory_lock(8), pg_advisory_unlock(8)"
                    : select + " lock in share mode");
            write.run();
        }));
        Code first = isPostgresql ? () -> s.jdbc().execute("set local search_path = public")
                : () -> s.jdbc().queryForList(select);
        Code second = () -> {
            s.jdbc().queryForList(select);
            write.run();
        };
        assertRefused(isPostgresql ? "SET LOCAL" : "from the snapshot", () -> join(() -> {
            s.run(true, first);
            s.run(true, second);
        }));
        join(() -> s.run(true, () -> {
            first.run();
            second.run();
        }));
        assertEquals(1, readBalance(s.database, account));
    }

    /** The work runs twice, and has one finding with this text, or none. */
    static void assertFinds(Service service, String text, Code work) {
        List<String> warnings = Findings.collect("assent.intended", () -> List.of(work, work).forEach(Shop::run));
        assertEquals(text == null ? List.of() : List.of(true), warnings.stream().map(w -> w.contains("" + text)).toList(),
                warnings.toString());
    }

    /** The general rules only warn, even in a service that refuses unseen writes. */
    private void checkWarnings(boolean isPostgresql) throws Exception {
        int account = openAccount(s.database);
        Balances mapper = createMapper(s, ExecutorType.SIMPLE);
        Code read = () -> mapper.read(account);
        Code update = () -> s.jdbc().update("update account set balance = balance + 1 where id = ?", account);
        Code method = () -> s.stock.add(account, 1, Way.JDBC);
        Code setting = () -> s.run(true, () -> s.jdbc().execute(isPostgresql ? "set lock_timeout = 0" : "set sql_notes = 1"));
        if (!isPostgresql) {
            assertFinds(s, "lacks a variable", () -> join(() -> {
                s.jdbc().execute("set @a = 1");
                s.stock.take(openAccount(s.database), 1, Way.JDBC);
            }));
        }
        Code step = () -> s.stock.take(openAccount(s.database), 1, Way.JDBC);
        for (List<Code> parts : List.of(List.of(method, method), List.of(update, update), List.of(read, update),
                List.of(read, method), List.of(method, read, update), List.of(setting, method))) {
            assertFinds(s, "POST /run/{script} writes, and has several local", () -> join(() -> parts.forEach(Shop::run)));
            assertFinds(s, null, () -> join(() -> s.run(true, () -> parts.forEach(Shop::run))));
        }
        for (List<Code> parts : List.of(List.of(update), List.of(step, method), List.of(setting, read, step),
                List.of(method, read))) {
            assertFinds(s, null, () -> join(() -> parts.forEach(Shop::run)));
        }
        assertEquals(42, readBalance(s.database, account));
        for (int propagation : List.of(TransactionDefinition.PROPAGATION_REQUIRES_NEW,
                TransactionDefinition.PROPAGATION_NOT_SUPPORTED)) {
            UnseenWriteChecks other = new UnseenWriteChecks(s, s);
            assertFinds(s, "writes outside its transaction", () -> join(() -> other.runApart(propagation, update)));
            assertFinds(s, null, () -> join(() -> other.runApart(propagation, read)));
            assertFinds(s, null, () -> s.run(true, () -> other.runApart(propagation, update)));
        }
        assertFinds(s, "a caller's lock", () -> s.run(true, () -> {
            s.jdbc().queryForList(isPostgresql ? "select pg_advisory_lock(9), pg_advisory_unlock(9)"
                    : "select get_lock('z', 0), release_lock('z')");
            s.call(s, method);
        }));
    }
}
