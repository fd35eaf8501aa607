package assent.caller;

import assent.client.AssentClient;
import assent.client.internal.global.Engine;
import assent.steps.Service;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.IOException;
import java.time.Duration;
import java.util.Objects;
import java.util.function.Consumer;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.http.HttpMethod;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.client.RestTemplate;

/** A running {@link Store}, with a gateway on each way between it and the cluster. */
final class Instance implements AutoCloseable {
    static final String NODE = "http://" + System.getenv("TEST_NODES");
    static final String WITHOUT_JPA = "spring.autoconfigure.exclude="
            + "org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration,"
            + "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration";

    final Gateway toCluster = new Gateway();
    final Gateway fromCluster = new Gateway();
    final boolean isPostgresql;
    final boolean hasJpa;
    final String url = "http://127.0.0.1:" + Service.findFreePort();
    /** Adds further beans at the start. */
    ApplicationContextInitializer<GenericApplicationContext> beans = context -> { };
    ConfigurableApplicationContext context;
    AbstractPlatformTransactionManager manager;
    JdbcTemplate sql;
    Store.Steps steps;

    Instance(boolean isPostgresql, boolean hasJpa) throws IOException {
        this.isPostgresql = isPostgresql;
        this.hasJpa = hasJpa;
        reset();
    }

    void start(String... properties) {
        context = new SpringApplicationBuilder(Store.class).properties( "assent.nodes=" + toCluster.url(),
                "server.port=" + url.replaceFirst(".*:", ""), "server.shutdown=immediate",
                "assent.steps.url=" + fromCluster.url(),
                "spring.datasource.url=" + System.getenv(isPostgresql ? "TEST_POSTGRESQL" : "TEST_MARIADB"),
                "spring.datasource.username=assent", "spring.datasource.password=" + System.getenv("TEST_PASSWORD"),
                "spring.datasource.hikari.minimum-idle=1", "assent.propagation.key=" + "k".repeat(32),
                "assent.propagation.join=true", "assent.outbox-resource=" + (isPostgresql ? "bank-a" : "bank-b"),
                "spring.data.jpa.repositories.enabled=false", hasJpa ? "spring.jpa.hibernate.ddl-auto=update" : WITHOUT_JPA,
                "logging.level.root=off").properties(properties).initializers(beans).run();
        manager = context.getBean(AbstractPlatformTransactionManager.class);
        sql = context.getBean(JdbcTemplate.class);
        steps = context.getBean(Store.Steps.class);
        sql.batchUpdate("create table if not exists credit (id int primary key, amount int not null)",
                "create table if not exists orders (id int primary key)");
    }

    /** Conclusions travel in the background, and must not appear among the requests of the next test. */
    void reset() {
        if (context != null) {
            context.getBean(AssentClient.class).awaitBackground(Duration.ofMinutes(2));
        }
        toCluster.reset(NODE);
        fromCluster.reset(url);
    }

    void run(Consumer<TransactionStatus> work) {
        run(template -> { }, work);
    }

    void run(Consumer<TransactionTemplate> settings, Consumer<TransactionStatus> work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        settings.accept(template);
        template.executeWithoutResult(work);
    }

    /** Runs the work in a request to the other service. */
    void call(Instance other, Runnable work) {
        send("POST", other, work);
    }

    /** The same with a GET. */
    void lookUp(Instance other, Runnable work) {
        send("GET", other, work);
    }

    void send(String method, Instance other, Runnable work) {
        context.getBean(RestTemplate.class).exchange(other.url + "/run/" + Store.store(work), HttpMethod.valueOf(method), null,
                String.class);
    }

    void insertOrder(int id) {
        sql.update("insert into orders values (?)", id);
    }

    boolean hasOrder(int id) {
        return sql.queryForObject("select count(*) from orders where id = ?", Integer.class, id) == 1;
    }

    int readCredit(int id) {
        return sql.queryForObject("select amount from credit where id = ?", Integer.class, id);
    }

    String findXid() {
        return Objects.toString(context.getBean(Engine.class).activeTransaction(), null);
    }

    EntityManager entities() {
        return SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
    }

    @Override
    public String toString() {
        return (isPostgresql ? "PostgreSQL" : "MariaDB") + (hasJpa ? " with JPA" : " with JDBC");
    }

    @Override
    public void close() {
        if (context != null) {
            context.close();
        }
        toCluster.close();
        fromCluster.close();
    }
}
