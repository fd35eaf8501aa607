import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;

import javax.sql.DataSource;

import com.alibaba.druid.pool.DruidDataSource;

import io.seata.core.context.RootContext;
import io.seata.core.model.BranchType;
import io.seata.core.model.GlobalStatus;
import io.seata.rm.DefaultResourceManager;
import io.seata.rm.RMClient;
import io.seata.rm.datasource.DataSourceProxy;
import io.seata.rm.datasource.xa.DataSourceProxyXA;
import io.seata.rm.tcc.TCCResource;
import io.seata.rm.tcc.api.BusinessActionContext;
import io.seata.tm.TMClient;
import io.seata.tm.api.GlobalTransaction;
import io.seata.tm.api.GlobalTransactionContext;

/**
 * Seata's own client at work, unmodified, as a service would use it without Spring.
 *
 *   Client cases                 one case after the other; "ok NAME" for each
 *   Client hang                  leaves a transaction whose confirm never succeeds: "hangs XID"
 *   Client adopt XID             another instance of the same service: waits until it is asked for that confirm
 *   Client steps                 stops before each step of a commit and of a rollback, says "step NAME", and goes on
 *                                when it is given a line
 *   Client held URL              changes rows there that others want too; steps as above
 *   Client empty SECONDS THREADS transactions without branches, after as long for the JVM to get warm: how many a
 *                                second, and how long they took
 *   Client load SECONDS THREADS  transfers between two databases; a line for each: what the client was told
 *
 * Properties: mysql.port, and the schemas `a` and `b` with the tables account, entry and undo_log.
 */
public final class Client {
    private static final String ACTION = "stock";
    private static final long PATIENCE_MS = 60_000;
    private static final java.io.PrintStream LOG = System.err;

    private Client() {
    }

    // ---- a TCC service

    /** Confirms and cancels, after it has refused as often as it was told. */
    public static final class Stock {
        final AtomicInteger refuse = new AtomicInteger();
        final Map<String, Integer> confirms = new ConcurrentHashMap<>();
        final Map<String, Integer> cancels = new ConcurrentHashMap<>();
        volatile Object seen;

        public boolean prepare(BusinessActionContext context) {
            return true;
        }

        public boolean confirm(BusinessActionContext context) {
            return called(context, confirms);
        }

        public boolean cancel(BusinessActionContext context) {
            return called(context, cancels);
        }

        private boolean called(BusinessActionContext context, Map<String, Integer> calls) {
            calls.merge(context.getXid(), 1, Integer::sum);
            seen = context.getActionContext("sku");
            return refuse.getAndUpdate(n -> n > 0 ? n - 1 : 0) == 0;
        }
    }

    /** What newer clients want to know besides: the setter is missing in older ones. */
    private static void tell(TCCResource resource, String setter, Object value) throws Exception {
        for (java.lang.reflect.Method method : TCCResource.class.getMethods()) {
            if (method.getName().equals(setter)) {
                method.invoke(resource, value);
            }
        }
    }

    private static Stock register() throws Exception {
        Stock stock = new Stock();
        Class<?>[] context = {BusinessActionContext.class};
        TCCResource resource = new TCCResource();
        resource.setActionName(ACTION);
        resource.setTargetBean(stock);
        resource.setPrepareMethod(Stock.class.getMethod("prepare", context));
        resource.setCommitMethodName("confirm");
        resource.setCommitMethod(Stock.class.getMethod("confirm", context));
        resource.setRollbackMethodName("cancel");
        resource.setRollbackMethod(Stock.class.getMethod("cancel", context));
        tell(resource, "setCommitArgsClasses", context);
        tell(resource, "setRollbackArgsClasses", context);
        tell(resource, "setPhaseTwoCommitKeys", new String[1]);
        tell(resource, "setPhaseTwoRollbackKeys", new String[1]);
        DefaultResourceManager.get().registerResource(resource);
        return stock;
    }

    private static void reserve(String xid) throws Exception {
        DefaultResourceManager.get().branchRegister(BranchType.TCC, ACTION, null, xid,
            "{\"actionContext\":{\"sku\":\"ä-7\",\"count\":2}}", null);
    }

    // ---- databases

    private static DataSource schema(String name) {
        DruidDataSource source = new DruidDataSource();
        source.setUrl("jdbc:mysql://127.0.0.1:" + System.getProperty("mysql.port") + "/" + name + "?useSSL=false");
        source.setUsername("root");
        source.setPassword("");
        source.setMaxActive(32);
        return source;
    }

    private static void update(DataSource source, String sql) throws SQLException {
        try (Connection connection = source.getConnection(); Statement statement = connection.createStatement()) {
            check(statement.executeUpdate(sql) > 0, "no row: " + sql);
        }
    }

    private static int read(DataSource source, String sql) throws SQLException {
        try (Connection connection = source.getConnection(); Statement statement = connection.createStatement();
             ResultSet rows = statement.executeQuery(sql)) {
            check(rows.next(), "no row: " + sql);
            return rows.getInt(1);
        }
    }

    private static void pay(DataSource from, DataSource to, int row, int amount) throws SQLException {
        update(from, "update account set balance = balance - " + amount + " where id = " + row);
        update(to, "update account set balance = balance + " + amount + " where id = " + row);
    }

    // ---- checking

    private static void check(boolean holds, String what) {
        if (!holds) {
            throw new IllegalStateException(what);
        }
    }

    private static void until(Callable<Boolean> condition, String what) throws Exception {
        long end = System.currentTimeMillis() + PATIENCE_MS;
        while (!condition.call()) {
            check(System.currentTimeMillis() < end, "not within a minute: " + what);
            Thread.sleep(20);
        }
    }

    private static GlobalTransaction begin(String name, int timeoutMs) throws Exception {
        RootContext.unbind();
        GlobalTransaction transaction = GlobalTransactionContext.getCurrentOrCreate();
        transaction.begin(timeoutMs, name);
        return transaction;
    }

    private static boolean isHeld(Callable<?> work) {
        try {
            work.call();
            return false;
        } catch (Exception e) {
            return true;
        }
    }

    // ---- the cases

    private static void tcc(Stock stock) throws Exception {
        GlobalTransaction transaction = begin("confirm", 60000);
        String xid = transaction.getXid();
        reserve(xid);
        stock.refuse.set(2);
        transaction.commit();
        until(() -> stock.confirms.getOrDefault(xid, 0) == 3, "the third confirm");
        check("ä-7".equals(stock.seen), "the context came back as " + stock.seen);
        until(() -> transaction.getStatus() == GlobalStatus.Committed, "it is committed");

        GlobalTransaction other = begin("cancel", 60000);
        reserve(other.getXid());
        other.rollback();
        check(stock.cancels.getOrDefault(other.getXid(), 0) == 1, "rollback returned before the cancel");
    }

    private static void at(DataSource a, DataSource b, DataSource plain) throws Exception {
        int before = read(plain, "select balance from account where id = 1");
        GlobalTransaction transaction = begin("commit", 60000);
        pay(a, b, 1, 10);
        transaction.commit();
        check(read(plain, "select balance from account where id = 1") == before - 10, "committed");
        until(() -> read(plain, "select count(*) from undo_log") == 0, "the undo log is empty");

        transaction = begin("rollback", 60000);
        pay(a, b, 1, 10);
        pay(a, b, 1, 5);
        transaction.rollback();
        check(read(plain, "select balance from account where id = 1") == before - 10, "taken back");
    }

    private static void conflict(DataSource a) throws Exception {
        GlobalTransaction holder = begin("holder", 60000);
        update(a, "update account set balance = balance + 1 where id = 2");
        String xid = holder.getXid();
        GlobalTransaction other = begin("other", 60000);
        check(isHeld(() -> {
            update(a, "update account set balance = balance + 1 where id = 2");
            return null;
        }), "two transactions changed a row");
        check(isHeld(() -> read(a, "select balance from account where id = 2 for update")), "a held row was read");
        update(a, "update account set balance = balance + 1 where id = 3");
        RootContext.unbind();
        RootContext.bind(xid);
        holder.commit();
        RootContext.unbind();
        RootContext.bind(other.getXid());
        read(a, "select balance from account where id = 2 for update");
        update(a, "update account set balance = balance + 1 where id = 2");
        other.commit();
    }

    private static void late(DataSource a, DataSource plain) throws Exception {
        int before = read(plain, "select balance from account where id = 4");
        GlobalTransaction transaction = begin("late", 5000); // the update must come first, also on a busy machine
        update(a, "update account set balance = 0 where id = 4");
        until(() -> read(plain, "select balance from account where id = 4") == before, "the time limit");
        until(() -> transaction.getStatus() == GlobalStatus.TimeoutRollbacked, "it says so");
        transaction.commit();
        check(transaction.getLocalStatus() == GlobalStatus.TimeoutRollbacked, "a late commit was told "
            + transaction.getLocalStatus());
    }

    /**
     * A stranger changes a row that has to be put back: an operator mends it and has it tried again.  Clients before
     * 1.6 try it themselves for ever.
     */
    private static void dirty(DataSource a, DataSource plain) throws Exception {
        GlobalTransaction transaction = begin("dirty", 60000);
        update(a, "update account set balance = 7 where id = 7");
        update(plain, "update account set balance = 8 where id = 7");
        transaction.rollback();
        until(() -> transaction.getStatus() == GlobalStatus.RollbackFailed
            || transaction.getStatus() == GlobalStatus.RollbackRetrying, "it cannot be taken back");
        boolean waits = transaction.getStatus() == GlobalStatus.RollbackFailed;
        GlobalTransaction other = begin("other", 60000);
        check(isHeld(() -> {
            update(a, "update account set balance = 9 where id = 7");
            return null;
        }), "the row was let go");
        other.rollback();
        update(plain, "update account set balance = 7 where id = 7");
        if (waits) {
            System.out.println("mended " + transaction.getXid());
        }
        until(() -> transaction.getStatus() == GlobalStatus.Rollbacked, "the operator had it tried again");
        check(read(plain, "select balance from account where id = 7") == 1000, "taken back");
    }

    private static void xa(DataSource a, DataSource b, DataSource plain) throws Exception {
        RootContext.setDefaultBranchType(BranchType.XA);
        int before = read(plain, "select balance from account where id = 5");
        GlobalTransaction transaction = begin("xa", 60000);
        pay(a, b, 5, 10);
        check(read(plain, "select balance from account where id = 5") == before, "prepared only");
        transaction.commit();
        until(() -> read(plain, "select balance from account where id = 5") == before - 10, "committed");
        transaction = begin("xa back", 60000);
        pay(a, b, 5, 10);
        transaction.rollback();
        check(read(plain, "select balance from account where id = 5") == before - 10, "rolled back");
        RootContext.setDefaultBranchType(BranchType.AT);
    }

    private static void cases() throws Exception {
        DataSource plain = schema("a");
        DataSource a = new DataSourceProxy(schema("a"));
        DataSource b = new DataSourceProxy(schema("b"));
        tcc(register());
        System.out.println("ok tcc");
        at(a, b, plain);
        System.out.println("ok at");
        conflict(a);
        System.out.println("ok conflict");
        late(a, plain);
        System.out.println("ok late");
        dirty(a, plain);
        System.out.println("ok dirty");
        xa(new DataSourceProxyXA(schema("a")), new DataSourceProxyXA(schema("b")), plain);
        System.out.println("ok xa");
    }

    private static void hang() throws Exception {
        Stock stock = register();
        stock.refuse.set(Integer.MAX_VALUE);
        GlobalTransaction transaction = begin("hang", 60000);
        reserve(transaction.getXid());
        transaction.commit();
        System.out.println("hangs " + transaction.getXid());
        Thread.sleep(Long.MAX_VALUE);
    }

    private static void adopt(String xid) throws Exception {
        Stock stock = register();
        until(() -> stock.confirms.getOrDefault(xid, 0) > 0, "the confirm of another instance's branch");
        check("ä-7".equals(stock.seen), "the context came back as " + stock.seen);
        System.out.println("ok adopted");
    }

    // ---- step by step

    private static void step(String name) throws Exception {
        System.out.println("step " + name);
        check(System.in.read() >= 0, "nobody is there any more");
    }

    /** Begin, two databases, a service that refuses at first, and the end; somebody kills the leader in between. */
    private static void steps() throws Exception {
        DataSource plain = schema("a");
        DataSource a = new DataSourceProxy(schema("a"));
        DataSource b = new DataSourceProxy(schema("b"));
        Stock stock = register();
        for (boolean commits : new boolean[] {true, false}) {
            String end = commits ? "commit" : "rollback";
            int before = read(plain, "select balance from account where id = 6");
            GlobalTransaction transaction = begin(end, 300000);
            String xid = transaction.getXid();
            step("begun");
            update(a, "update account set balance = balance - 10 where id = 6");
            step("one branch");
            update(b, "update account set balance = balance + 10 where id = 6");
            reserve(xid);
            step("all branches");
            stock.refuse.set(3);
            if (commits) {
                transaction.commit();
            } else {
                transaction.rollback();
            }
            step(end + " under way");
            until(() -> (commits ? stock.confirms : stock.cancels).getOrDefault(xid, 0) > 3, "the service agreed");
            until(() -> transaction.getStatus() == (commits ? GlobalStatus.Committed : GlobalStatus.Rollbacked), end);
            check(read(plain, "select balance from account where id = 6") == before - (commits ? 10 : 0), end);
            System.out.println("ok " + end + " step by step");
        }
    }

    // ---- rows that others want too

    private static void held(String url) throws Exception {
        DruidDataSource source = new DruidDataSource();
        source.setUrl(url);
        DataSource c = new DataSourceProxy(source);
        for (boolean commits : new boolean[] {true, false}) {
            GlobalTransaction transaction = begin("held", 300000);
            update(c, "update account set balance = balance - 10 where id < 3");
            update(c, "update account set balance = balance - 10 where id = 1");
            step("held");
            if (commits) {
                transaction.commit();
            } else {
                transaction.rollback();
            }
            step(commits ? "committed" : "back");
        }
        step("others");
        GlobalTransaction transaction = begin("refused", 300000);
        check(isHeld(() -> {
            update(c, "update account set balance = 0 where id = 4");
            return null;
        }), "a row of others was changed");
        transaction.rollback();
        step("refused");
        transaction = begin("free", 300000);
        update(c, "update account set balance = 0 where id = 4");
        transaction.commit();
        System.out.println("ok held");
    }

    // ---- load

    /** Each transfer leaves a row with its number in both databases.  What the client knows of it is printed. */
    private static void transfer(DataSource a, DataSource b, String number) {
        boolean works = ThreadLocalRandom.current().nextInt(4) > 0;
        int row = ThreadLocalRandom.current().nextInt(1, 100);
        String xid = "-";
        String told = "nothing";
        try {
            GlobalTransaction transaction = begin("transfer", 60000);
            xid = transaction.getXid();
            told = "back?"; // its time limit takes it back, if nothing else does
            try {
                pay(a, b, row, 1);
                update(a, "insert into entry values ('" + number + "')");
                update(b, "insert into entry values ('" + number + "')");
            } catch (Exception e) {
                works = false;
            }
            if (works) {
                told = "commit?";
                transaction.commit();
                told = "commit " + transaction.getLocalStatus();
            } else {
                transaction.rollback();
                told = "back";
            }
        } catch (Exception e) {
            LOG.println(number + " " + told + " " + e);
        }
        System.out.println("transfer " + number + " " + xid + " " + told);
    }

    private static void load(int seconds, int threads) throws Exception {
        DataSource a = new DataSourceProxy(schema("a"));
        DataSource b = new DataSourceProxy(schema("b"));
        long end = System.currentTimeMillis() + seconds * 1000L;
        Thread[] all = new Thread[threads];
        for (int i = 0; i < threads; i++) {
            String name = ProcessHandle.current().pid() + "-" + i + "-";
            all[i] = new Thread(() -> {
                for (int n = 0; System.currentTimeMillis() < end; n++) {
                    transfer(a, b, name + n);
                }
            });
            all[i].start();
        }
        for (Thread thread : all) {
            thread.join();
        }
        System.out.println("ok load");
    }

    // ---- figures

    private static long[] beginAndCommit(long endNs) {
        long[] tookNs = new long[1 << 20];
        int n = 0;
        for (long start = System.nanoTime(); start < endNs && n < tookNs.length; n++) {
            try {
                begin("empty", 60000).commit();
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
            long now = System.nanoTime();
            tookNs[n] = now - start;
            start = now;
        }
        return java.util.Arrays.copyOf(tookNs, n);
    }

    /** Warms up; then there is a round for each line that comes in. */
    private static void empty(int seconds, int threads) throws Exception {
        java.util.concurrent.ExecutorService pool = java.util.concurrent.Executors.newFixedThreadPool(threads);
        java.io.BufferedReader lines = new java.io.BufferedReader(new java.io.InputStreamReader(System.in));
        String what = "warm";
        do {
            long endNs = System.nanoTime() + seconds * 1_000_000_000L;
            java.util.List<Callable<long[]>> work = java.util.Collections.nCopies(threads, () -> beginAndCommit(endNs));
            java.util.List<long[]> all = new java.util.ArrayList<>();
            for (java.util.concurrent.Future<long[]> one : pool.invokeAll(work)) {
                all.add(one.get());
            }
            long[] took = all.stream().flatMapToLong(java.util.Arrays::stream).sorted().toArray();
            System.out.println(what + " " + took.length + " " + took[took.length / 2] / 1000 + " " + took[took.length * 99 / 100] / 1000);
            what = "done";
        } while (lines.readLine() != null);
        pool.shutdown();
    }

    public static void main(String[] args) throws Exception {
        TMClient.init("shop", "test_group");
        RMClient.init("shop", "test_group");
        try {
            switch (args[0]) {
                case "cases": cases(); break;
                case "hang": hang(); break;
                case "adopt": adopt(args[1]); break;
                case "steps": steps(); break;
                case "held": held(args[1]); break;
                case "empty": empty(Integer.parseInt(args[1]), Integer.parseInt(args[2])); break;
                default: load(Integer.parseInt(args[1]), Integer.parseInt(args[2])); break;
            }
        } catch (Throwable t) {
            t.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }
}
