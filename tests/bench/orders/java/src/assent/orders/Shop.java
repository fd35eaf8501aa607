package assent.orders;

import assent.spring.steps.SagaStep;
import io.seata.rm.tcc.api.BusinessActionContext;
import io.seata.rm.tcc.api.BusinessActionContextParameter;
import io.seata.rm.tcc.api.BusinessActionContextUtil;
import io.seata.rm.tcc.api.LocalTCC;
import io.seata.rm.tcc.api.TwoPhaseBusinessAction;
import io.seata.spring.annotation.GlobalTransactional;
import java.util.List;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The same order under each coordinator: two changes of an account and a row of its own, each in a transaction. */
final class Shop {
    /** It declines an order after its steps. */
    static final class Declined extends RuntimeException {
        Declined() {
            super(null, null, false, false);
        }
    }

    /** Without a coordinator. */
    static class Accounts {
        private final JdbcTemplate sql;

        Accounts(JdbcTemplate sql) {
            this.sql = sql;
        }

        @Transactional
        public void add(int account, long amount) {
            addAmount(sql, account, amount);
        }
    }

    @RestController
    static class Steps {
        private final JdbcTemplate sql;

        Steps(JdbcTemplate sql) {
            this.sql = sql;
        }

        @PostMapping("/add/{account}/{amount}")
        @SagaStep(compensate = "undo")
        public void add(@PathVariable int account, @PathVariable long amount) {
            addAmount(sql, account, amount);
        }

        public void undo(int account, long amount) {
            addAmount(sql, account, -amount);
        }

        @SagaStep(compensate = "undoWithResult")
        public long addAndRead(int account, long amount) {
            return addAmountAndRead(sql, account, amount);
        }

        public void undoWithResult(int account, long amount, long result) {
            addAmount(sql, account, -amount);
        }

        @SagaStep(compensate = "undoItems")
        public void addItems(int account, long amount, List<String> items) {
            addAmount(sql, account, amount);
        }

        public void undoItems(int account, long amount, List<String> items) {
            addAmount(sql, account, -amount);
        }
    }

    /** Seata's fence gives each of these methods a transaction. */
    @LocalTCC
    public static class Tcc {
        private final JdbcTemplate sql;

        Tcc(JdbcTemplate sql) {
            this.sql = sql;
        }

        @TwoPhaseBusinessAction(name = "add", commitMethod = "keep", rollbackMethod = "undo", useTCCFence = true)
        public void add(@BusinessActionContextParameter("account") int account,
                @BusinessActionContextParameter("amount") long amount) {
            addAmount(sql, account, amount);
        }

        public boolean keep(BusinessActionContext context) {
            return true;
        }

        public boolean undo(BusinessActionContext context) {
            addAmount(sql, context.getActionContext("account", Integer.class), -context.getActionContext("amount", Long.class));
            return true;
        }
    }

    /** A callback gets the result of a try only if that adds it to the branch's context. */
    @LocalTCC
    public static class TccWithResult {
        private final JdbcTemplate sql;

        TccWithResult(JdbcTemplate sql) {
            this.sql = sql;
        }

        @TwoPhaseBusinessAction(name = "addAndRead", commitMethod = "keep", rollbackMethod = "undo", useTCCFence = true)
        public long add(@BusinessActionContextParameter("account") int account,
                @BusinessActionContextParameter("amount") long amount) {
            long balance = addAmountAndRead(sql, account, amount);
            BusinessActionContextUtil.addContext("result", balance);
            return balance;
        }

        public boolean keep(BusinessActionContext context) {
            return true;
        }

        public boolean undo(BusinessActionContext context) {
            addAmount(sql, context.getActionContext("account", Integer.class), -context.getActionContext("amount", Long.class));
            return true;
        }
    }

    public static class GlobalOrders {
        private final JdbcTemplate sql;
        private final TransactionTemplate transaction;

        GlobalOrders(JdbcTemplate sql, TransactionTemplate transaction) {
            this.sql = sql;
            this.transaction = transaction;
        }

        @GlobalTransactional
        public void order(Runnable steps) {
            steps.run();
            transaction.executeWithoutResult(status -> insertOrder(sql));
        }
    }

    static final String FENCE_TABLE = """
            create table tcc_fence_log (xid varchar(128), branch_id bigint, action_name varchar(64) not null,
                status smallint not null, gmt_create timestamp(3) not null, gmt_modified timestamp(3) not null,
                primary key (xid, branch_id));
            create index on tcc_fence_log (gmt_modified);
            create index on tcc_fence_log (status)""";

    private Shop() {
    }

    static void addAmount(JdbcTemplate sql, int account, long amount) {
        sql.update("update account set balance = balance + ? where id = ?", amount, account);
    }

    static long addAmountAndRead(JdbcTemplate sql, int account, long amount) {
        return sql.queryForObject("update account set balance = balance + ? where id = ? returning balance", Long.class, amount,
                account);
    }

    static void insertOrder(JdbcTemplate sql) {
        sql.update("insert into orders default values");
    }
}
