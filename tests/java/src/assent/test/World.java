package assent.test;

import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.client.AssentClient;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import javax.sql.DataSource;
import javax.sql.XADataSource;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.JournalType;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;
import org.h2.jdbcx.JdbcDataSource;
import org.h2.tools.Server;
import org.mariadb.jdbc.MariaDbDataSource;
import org.postgresql.xa.PGXADataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** The servers that java.py has started, and an H2 server and an Artemis broker in this process. */
public final class World {
    private static final AtomicInteger LAST_PORT = new AtomicInteger(30_000);
    public static final String NODES = System.getenv("TEST_NODES");
    public static final String PASSWORD = System.getenv("TEST_PASSWORD");
    public static final String POSTGRESQL = System.getenv("TEST_POSTGRESQL");
    public static final String MARIADB = System.getenv("TEST_MARIADB");
    public static final AssentClient CLIENT = client("");
    private static final AtomicInteger ACCOUNTS = new AtomicInteger();
    private static String h2;
    private static String broker;

    private World() {
    }

    public static AssentClient client(String namespace) {
        return AssentClient.builder(NODES).namespace(namespace).build();
    }

    public static DataSource plain(String url) {
        return new DriverManagerDataSource(url, "assent", PASSWORD);
    }

    public static JdbcTemplate sql(String url) {
        return new JdbcTemplate(plain(url));
    }

    /** PostgreSQL's administrator, in the database bank. */
    public static JdbcTemplate superuser() {
        return new JdbcTemplate(new DriverManagerDataSource(POSTGRESQL, "postgres", ""));
    }

    public static XADataSource xa(String url) throws SQLException {
        String login = (url.contains("?") ? "&" : "?") + "user=assent&password=" + PASSWORD;
        if (url.startsWith("jdbc:mariadb")) {
            return new MariaDbDataSource(url + login);
        }
        if (url.startsWith("jdbc:h2")) {
            JdbcDataSource source = new JdbcDataSource();
            source.setUrl(url);
            source.setUser("assent");
            source.setPassword(PASSWORD);
            return source;
        }
        PGXADataSource source = new PGXADataSource();
        source.setUrl(url + login);
        return source;
    }

    /** A new account with the balance 0 in each of the databases. */
    public static int openAccount(String... urls) {
        int id = ACCOUNTS.incrementAndGet();
        for (String url : urls) {
            sql(url).batchUpdate("create table if not exists account (id int primary key, balance bigint not null)",
                    "insert into account values (" + id + ", 0)");
        }
        return id;
    }

    public static void add(DataSource source, int account, long amount) {
        assertEquals(1, new JdbcTemplate(source).update("update account set balance = balance + ? where id = ?", amount,
                account));
    }

    public static long balance(String url, int account) {
        return sql(url).queryForObject("select balance from account where id = ?", Long.class, account);
    }

    public static boolean isLocked(String url, int account) {
        return sql(url).queryForList("select id from account where id = ? for update skip locked", account).isEmpty();
    }

    /** Its balances in PostgreSQL and MariaDB. After a stall the leader commits, and may do so after the method returns. */
    public static List<Long> balances(int account) throws Exception {
        awaitNoPreparedBranches();
        return List.of(balance(POSTGRESQL, account), balance(MARIADB, account));
    }

    public static void awaitNoPreparedBranches() throws Exception {
        await("no database keeps a branch", () -> sql(POSTGRESQL).queryForList("select gid from pg_prepared_xacts").isEmpty()
                && sql(MARIADB).queryForList("xa recover").isEmpty());
    }

    public static void await(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + 120_000_000_000L;
        while (!condition.call()) {
            if (System.nanoTime() - deadline > 0) {
                throw new AssertionError("not within two minutes: " + what);
            }
            Thread.sleep(200);
        }
    }

    /** Its status and outcome after it has ended. */
    public static String awaitEnd(AssentClient client, String xid) throws Exception {
        await(xid + " ends", () -> client.status(xid).hasEnded());
        return client.status(xid).toString().substring(xid.length() + 1);
    }

    /** The URL of an H2 database, which is registered as the application resource h2. */
    public static synchronized String h2() throws SQLException {
        if (h2 == null) {
            System.setProperty("h2.bindAddress", "127.0.0.1");
            Server server = Server.createTcpServer("-tcpPort", "0", "-tcpDaemon", "-ifNotExists", "-baseDir", "./h2").start();
            h2 = "jdbc:h2:tcp://127.0.0.1:" + server.getPort() + "/bank;DB_CLOSE_DELAY=-1";
        }
        return h2;
    }

    /** The URL of a broker, which is registered as the application resource jms. */
    public static synchronized String broker() throws Exception {
        if (broker == null) {
            String url = "tcp://127.0.0.1:" + findFreePort();
            new EmbeddedActiveMQ().setConfiguration(new ConfigurationImpl().setSecurityEnabled(false)
                    .setJMXManagementEnabled(false).setJournalType(JournalType.NIO).setJournalFileSize(1 << 20)
                    .setJournalDatasync(false).setMaxDiskUsage(-1).addAcceptorConfiguration("tcp", url)).start();
            CLIENT.post("/resource/jms", Map.of("kind", "application"));
            broker = url;
        }
        return broker;
    }

    /** The tests have a network namespace of their own, in which neither the servers nor the kernel choose these ports. */
    public static int findFreePort() {
        return LAST_PORT.incrementAndGet();
    }

    /** Tells {@code listener} "before NAME CALL" and "after NAME CALL" for each XA call through {@code target}. */
    public static <T> T observe(Class<T> type, Object target, String name, Consumer<String> listener) {
        return type.cast(Proxy.newProxyInstance(World.class.getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            boolean observed = type.getSimpleName().equals("XAResource");
            String call = name + " " + method.getName() + (args != null && args.length == 2 && args[1] == Boolean.TRUE
                    ? "1" : "");
            if (observed) {
                listener.accept("before " + call);
            }
            Object result;
            try {
                result = method.invoke(target, args);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            } finally { // a commit fails if the leader was faster
                if (observed) {
                    listener.accept("after " + call);
                }
            }
            Class<?> returned = method.getReturnType();
            return returned.getSimpleName().startsWith("XA") ? observe(returned, result, name, listener) : result;
        }));
    }
}
