package assent.steps;

import assent.client.AssentClient;
import assent.jta.AssentJta;
import assent.steps.Shop.Code;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.client.RestTemplate;

/** A running {@link Shop} on one of the databases that java.py has started. That database is not registered. */
public final class Service implements AutoCloseable {
    private static final AtomicInteger LAST_PORT = new AtomicInteger(30_000);
    static final String NODES = System.getenv("TEST_NODES");
    static final String LOGIN = "?user=assent&password=" + System.getenv("TEST_PASSWORD");
    static final String POSTGRESQL = System.getenv("TEST_POSTGRESQL") + LOGIN;
    static final String MARIADB = System.getenv("TEST_MARIADB") + LOGIN;
    static final String KEY = "k".repeat(32);
    static final AssentClient CLIENT = AssentClient.builder(NODES).build();
    private static final Map<String, JdbcTemplate> SESSIONS = new ConcurrentHashMap<>();
    private static final AtomicInteger ACCOUNTS = new AtomicInteger();

    final String database;
    final String url;
    final ConfigurableApplicationContext context;
    final Shop.Stock stock;
    final AssentJta jta;

    /** It may call the services at these ports, of which the first is its own. */
    Service(String database, int[] ports, String... properties) {
        this.database = database;
        this.url = "http://127.0.0.1:" + ports[0] + "/shop";
        StringBuilder services = new StringBuilder(url);
        for (int port : ports) {
            services.append(",http://127.0.0.1:").append(port);
        }
        this.context = new SpringApplicationBuilder(Shop.class).properties("assent.nodes=" + NODES, "server.port=" + ports[0],
                "server.servlet.context-path=/shop", "server.shutdown=immediate", "spring.datasource.url=" + database,
                "assent.steps.url=" + url, "assent.propagation.key=" + KEY, "assent.propagation.join=true",
                "assent.propagation.required=/**", "assent.propagation.services=" + services,
                "assent.jta=true", "logging.level.assent.spring=off")
                .properties(properties).run();
        this.stock = context.getBean(Shop.Stock.class);
        this.jta = context.getBean(AssentJta.class);
    }

    /** The tests have a network namespace of their own, in which neither the servers nor the kernel choose these ports. */
    public static int findFreePort() {
        return LAST_PORT.incrementAndGet();
    }

    /** It stands for another process. The starter does not look behind such a wrapper, and so does not report its use. */
    static JdbcTemplate connect(String database) {
        return SESSIONS.computeIfAbsent(database,
                same -> new JdbcTemplate(new DelegatingDataSource(new SingleConnectionDataSource(database, true)) {
                    @Override
                    public Connection getConnection() throws SQLException {
                        return obtainTargetDataSource().getConnection();
                    }
                }));
    }

    /** A new account with the balance 0 in each of the databases. */
    static int openAccount(String... databases) {
        int id = ACCOUNTS.incrementAndGet();
        for (String database : databases) {
            connect(database).batchUpdate("create table if not exists account (id int primary key, balance bigint not null)",
                    "insert into account values (" + id + ", 0)");
        }
        return id;
    }

    static long readBalance(String database, int account) {
        return connect(database).queryForObject("select balance from account where id = ?", Long.class, account);
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + 120_000_000_000L;
        while (!condition.call()) {
            if (System.nanoTime() - deadline > 0) {
                throw new AssertionError("not within two minutes: " + what);
            }
            Thread.sleep(50);
        }
    }

    static void awaitEnd(String xid) throws Exception {
        await(xid + " ends", () -> CLIENT.status(xid).hasEnded());
    }

    /** The messages of an exception and its causes. */
    static String describe(Throwable error) {
        return error == null ? "" : error + " " + describe(error.getCause());
    }

    /** Runs the work in a transaction, and returns its xid. */
    String run(boolean commits, Code work) {
        return new TransactionTemplate(context.getBean(PlatformTransactionManager.class)).execute(status -> {
            Shop.run(work);
            if (!commits) {
                status.setRollbackOnly();
            }
            return jta.getTransactionKey();
        });
    }

    /** Runs the work in a request to the other service. */
    void call(Service other, Code work) {
        context.getBean(RestTemplate.class).postForEntity(other.url + "/run/" + Shop.store(work), null, String.class);
    }

    void runApart(int propagation, Code work) {
        TransactionTemplate apart = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
        apart.setPropagationBehavior(propagation);
        apart.executeWithoutResult(status -> Shop.run(work));
    }

    JdbcTemplate jdbc() {
        return context.getBean(JdbcTemplate.class);
    }

    @Override
    public void close() {
        context.close();
    }
}
