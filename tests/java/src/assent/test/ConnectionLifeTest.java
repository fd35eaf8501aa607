package assent.test;

import static assent.test.World.CLIENT;
import static assent.test.World.MARIADB;
import static assent.test.World.POSTGRESQL;
import static assent.test.World.add;
import static assent.test.World.balances;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.jta.AssentJta;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Synchronization;
import jakarta.transaction.Transaction;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.FutureTask;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

/** Connections and transactions that end in unusual ways. Each pool has one connection, so a lost one fails the test. */
class ConnectionLifeTest {
    private final int account = World.openAccount(POSTGRESQL, MARIADB);
    private final AssentJta jta = new AssentJta(CLIENT, Duration.ofMinutes(2), Duration.ofHours(1));
    private DataSource a;
    private DataSource b;

    @BeforeEach
    void open() throws SQLException {
        a = jta.dataSource("bank-a", World.xa(POSTGRESQL), 1);
        b = jta.dataSource("bank-b", World.xa(MARIADB), 1);
    }

    @AfterEach
    void close() throws Exception {
        jta.close();
        World.awaitNoPreparedBranches();
    }

    @Test
    void anAbortedConnectionReturnsToItsPoolWithoutItsWork() throws Exception {
        for (DataSource pool : List.of(a, b)) {
            try (Connection connection = pool.getConnection()) {
                connection.setAutoCommit(false);
                add(new SingleConnectionDataSource(connection, true), account, 100);
                connection.abort(Runnable::run);
            }
            add(pool, account, 1);
        }
        assertEquals(List.of(1L, 1L), balances(account));
    }

    @Test
    void anInterruptedThreadGetsAnIdleConnection() throws Exception {
        add(a, account, 1);
        Thread.currentThread().interrupt();
        try {
            add(a, account, 1);
        } finally {
            assertTrue(Thread.interrupted());
        }
        assertEquals(List.of(2L, 0L), balances(account));
    }

    @Test
    @Timeout(120)
    void theTimeoutEndsAFetchThatWaitsForALock() throws Exception {
        JdbcTemplate plain = World.sql(MARIADB);
        plain.execute("create table parcel (id int primary key, text char(200)) select seq id, repeat('x', 200) text "
                + "from seq_1_to_5000");
        try (Connection job = World.plain(MARIADB).getConnection()) {
            job.setAutoCommit(false);
            job.createStatement().execute("update parcel set text = '' where id = 5000");
            jta.setTransactionTimeout(2);
            jta.begin();
            assertThrows(SQLException.class, () -> {
                try (Connection connection = b.getConnection(); Statement statement = connection.createStatement()) {
                    statement.execute("set innodb_lock_wait_timeout = 3600");
                    statement.execute("update account set balance = 1 where id = " + account);
                    statement.setFetchSize(100);
                    ResultSet rows = statement.executeQuery("select * from parcel for update");
                    while (rows.next()) {
                        rows.getInt(1);
                    }
                }
            });
            jta.rollback();
            World.await("the row is free", () -> !World.isLocked(MARIADB, account));
        }
    }

    @Test
    void aRoleWithoutTheGuardsTableAffectsNoOtherTransaction() throws Exception {
        Guard.unsigned(World.plain(POSTGRESQL)).createTable();
        World.superuser().execute("create role visitor; grant visitor to assent; grant select on account to visitor");
        for (boolean isVisitor : List.of(false, true, true, false)) {
            jta.begin();
            String xid = jta.getTransactionKey();
            add(b, account, 1);
            new JdbcTemplate(a).execute(isVisitor ? "set local role visitor; select * from account"
                    : "update account set balance = balance + 1 where id = " + account);
            jta.commit();
            assertEquals(isVisitor ? 0 : 1, World.sql(POSTGRESQL).queryForObject(
                    "select count(*) from assent_branch where xid = ?", Integer.class, xid));
        }
        assertEquals(List.of(2L, 4L), balances(account));
    }

    @Test
    void theCallbacksOfASuspendedTransactionRunWithinIt() throws Exception {
        jta.begin();
        jta.getTransaction().registerSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                add(a, account, 1);
                throw new IllegalStateException();
            }

            @Override
            public void afterCompletion(int status) {
            }
        });
        Transaction suspended = jta.suspend();
        jta.begin();
        add(b, account, 5);
        assertThrows(RollbackException.class, suspended::commit);
        jta.commit();
        assertEquals(List.of(0L, 5L), balances(account));
    }

    @Test
    void noWriteFollowsARollbackByAnotherThread() throws Exception {
        jta.begin();
        add(a, account, -5);
        Transaction transaction = jta.getTransaction();
        FutureTask<Void> rollback = new FutureTask<>(() -> {
            transaction.rollback();
            return null;
        });
        new Thread(rollback).start();
        rollback.get();
        assertThrows(DataAccessException.class, () -> add(b, account, 5));
        jta.suspend();
        add(b, account, 1);
        assertEquals(List.of(0L, 1L), balances(account));
    }
}
