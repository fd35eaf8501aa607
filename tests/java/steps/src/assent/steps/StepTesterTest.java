package assent.steps;

import static assent.steps.Service.POSTGRESQL;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.spring.steps.CurrentStep;
import assent.spring.steps.SagaStep;
import assent.spring.steps.StepTester;
import assent.spring.steps.TccStep;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** {@link StepTester#check} compares the data before the work with those after each rollback. */
class StepTesterTest {
    private static ConfigurableApplicationContext context;
    private static StepTester tester;
    private static Wallet wallet;

    private final int account = Service.openAccount(POSTGRESQL);

    static class Wallet {
        private final JdbcTemplate jdbc;

        Wallet(DataSource source) {
            jdbc = new JdbcTemplate(source);
        }

        public long read(int account) {
            return jdbc.queryForObject("select balance from account where id = ?", Long.class, account);
        }

        @SagaStep(name = "charge", compensate = "refund")
        public void charge(int account, int fee) {
            add(account, -10 - fee);
        }

        @SagaStep(name = "pay", compensate = "refund", alwaysCompensate = true)
        public void pay(int account, int fee) {
            add(account, -10 - fee);
        }

        @TccStep(name = "hold", confirm = "collect", cancel = "refund")
        public void hold(int account, int fee) {
            add(account, -10);
        }

        /** It forgets the fee, and does not ask whether the step has committed. */
        void refund(int account, int fee, CurrentStep step) {
            add(account, 10);
        }

        void collect(int account, int fee) {
            add(account, -fee);
        }

        private void add(int account, int amount) {
            jdbc.update("update account set balance = balance + ? where id = ?", amount, account);
        }
    }

    @BeforeAll
    static void start() {
        context = DeclarationTest.start(beans -> {
            beans.registerBean(Wallet.class);
            beans.registerBean(StepTester.class);
        });
        tester = context.getBean(StepTester.class);
        wallet = context.getBean(Wallet.class);
    }

    @AfterAll
    static void stop() {
        context.close();
    }

    private long readBalance() {
        return wallet.read(account);
    }

    private static void assertFails(String message, Runnable work, Supplier<?> observe) {
        assertEquals(message, assertThrows(AssertionError.class, () -> tester.check(work, observe)).getMessage());
    }

    @Test
    void correctStepsCommitOnceWithTheirConfirms() {
        assertArrayEquals(new long[] {-23}, tester.check(() -> {
            wallet.charge(account, 0);
            wallet.hold(account, 3);
        }, () -> new long[] {readBalance()}));
    }

    @Test
    void anIncompleteCompensationFails() {
        assertFails("after the compensation of charge, the state is [-2] instead of [0]", () -> wallet.charge(account, 2),
                () -> new long[] {readBalance()});
    }

    @Test
    void aCompensationOfALaterStepThatHasNotRunFails() {
        assertFails("after an early cancel of the step pay, the state is 10 instead of 0", () -> {
            wallet.charge(account, 0);
            wallet.pay(account, 0);
        }, this::readBalance);
    }

    @Test
    void theSnapshotOfATransactionalTestHidesNothing() {
        TransactionTemplate test = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
        test.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ);
        test.executeWithoutResult(status -> assertFails("after the compensation of charge, the state is -2 instead of 0",
                () -> wallet.charge(account, 2), this::readBalance));
    }

    @Test
    void aCheckThatCouldNoticeNothingFails() {
        assertFails("the work has called no step", this::readBalance, this::readBalance);
        assertFails("the work has committed, and observe sees no change: it would notice no fault",
                () -> wallet.charge(account, 2), () -> null);
    }

    @Test
    void workThatThrowsIsCompensatedAndPassesItsExceptionOn() {
        assertThrows(ArithmeticException.class, () -> tester.check(() -> {
            wallet.charge(account, 0);
            throw new ArithmeticException();
        }, this::readBalance));
        assertEquals(0, readBalance());
    }
}
