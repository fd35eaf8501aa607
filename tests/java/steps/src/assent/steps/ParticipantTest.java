package assent.steps;

import static assent.steps.Service.MARIADB;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static assent.steps.Service.readBalance;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import assent.client.Call;
import assent.client.Guard;
import assent.steps.Shop.Code;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.LockModeType;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.EmptyStackException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Supplier;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.http.HttpMethod;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;

/** A handler with {@code Guard.handle} gets each call twice, on HikariCP and on a pool of assent. */
class ParticipantTest {
    private static final HttpClient HTTP = HttpClient.newHttpClient();

    /** {@code balance} results unless it is refused, and {@code refusedBalance} otherwise. Without a text it is beyond doubt. */
    private record Situation(String path, String op, String text, long balance, long refusedBalance) {
        boolean isRefusedByAll() {
            return !path.startsWith("servlet") && !path.equals("functionBefore") && !path.equals("halfMiss")
                    && !(path.equals("miss") && op.equals("confirm"));
        }
    }

    private static final List<Situation> SITUATIONS = List.of(
            new Situation("before", "action", "before or after", 3, 2), // only the later call of the guard is refused
            new Situation("after", "action", "before or after", 3, 1),
            new Situation("entityAfter", "try", "before or after", 3, 1),
            new Situation("after", "compensate", "before or after", 2, 0),
            new Situation("functionBefore", "action", "before or after", 3, 2),
            new Situation("functionAfter", "action", "before or after", 3, 1),
            new Situation("servletBefore", "action", "before or after", 3, 2),
            new Situation("servlet", "action", null, 1, 1),
            new Situation("apart", "action", "writes outside", 1, 0),
            new Situation("miss", "action", "changed no row", 0, 0),
            new Situation("miss", "confirm", "changed no row", 0, 0),
            new Situation("halfMiss", "action", "subtracted from no row of account", 1, 0),
            new Situation("read", "try", "changed no row", 0, 0),
            new Situation("lookup", "action", null, 1, 1),
            new Situation("entity", "action", null, 1, 1),
            new Situation("entityBefore", "action", null, 1, 1),
            new Situation("entityBefore", "compensate", null, 0, 0),
            new Situation("beforeCommit", "action", null, 1, 1),
            new Situation("afterCommit", "action", null, 2, 2),
            new Situation("unguarded", "action", null, 2, 2));

    @EnableAutoConfiguration
    @RestController
    static class Participant {
        private final JdbcTemplate jdbc;
        private final EntityManager entities;
        private final PlatformTransactionManager manager;
        private final RestTemplate http;
        private final WebClient webClient;
        private final Set<Integer> rivals = ConcurrentHashMap.newKeySet();

        Participant(JdbcTemplate jdbc, EntityManagerFactory unit, PlatformTransactionManager manager, RestTemplate http,
                WebClient webClient) throws SQLException {
            this.http = http;
            this.webClient = webClient;
            this.jdbc = jdbc;
            this.entities = SharedEntityManagerCreator.createSharedEntityManager(unit);
            this.manager = manager;
            Guard.unsigned(jdbc.getDataSource()).createTable();
        }

        @Bean
        static SecurityFilterChain permitAll(HttpSecurity http) throws Exception {
            return http.csrf(csrf -> csrf.disable()).build();
        }

        @Bean
        static RestTemplate http() {
            return new RestTemplate();
        }

        @Bean
        static WebClient webClient() {
            return WebClient.create();
        }

        @Bean
        ServletRegistrationBean<HttpServlet> servlet() {
            return new ServletRegistrationBean<>(new HttpServlet() {
                @Override
                protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
                    String[] path = request.getRequestURI().split("/");
                    try {
                        response.getWriter().write(handle(path[2], Integer.parseInt(path[3]), request));
                    } catch (Exception e) {
                        response.setStatus(500);
                        response.getWriter().write(describeFailure(e));
                    }
                }
            }, "/action/servlet/*", "/action/servletBefore/*");
        }

        /** Warnings come once for each route. */
        @PostMapping({"/action/{way:before}/{id}", "/action/{way:after}/{id}", "/action/{way}/{id}", "/compensate/{way}/{id}",
            "/try/{way:cached}/{id}", "/try/{way}/{id}", "/confirm/{way}/{id}", "/cancel/{way}/{id}",
            "/action/{way:functionBefore}/{id}", "/action/{way:functionAfter}/{id}"})
        String handle(@PathVariable("way") String way, @PathVariable("id") int id, HttpServletRequest request) throws Exception {
            Code function = () -> jdbc.queryForList("select add_one(?)", id);
            Code write = () -> jdbc.update("update account set balance = balance + 1 where id = ?", id);
            Code change = () -> entities.find(Shop.Account.class, id).balance++;
            Code read = () -> jdbc.queryForList("select * from account where id = ?", id);
            Code effect = switch (way) {
                case "apart" -> () -> runMethod(PROPAGATION_REQUIRES_NEW, write);
                case "miss" -> () -> jdbc.update("update account set balance = 0 where id = -1");
                case "halfMiss" -> () -> {
                    write.run();
                    jdbc.execute("update account set balance = balance - 1 where id = -1");
                };
                case "read" -> read;
                case "entity" -> change;
                case "entityBefore" -> entities::flush;
                case "beforeCommit" -> () -> register(read, write, () -> { });
                case "afterCommit" -> () -> register(write, () -> { }, () -> runMethod(PROPAGATION_REQUIRES_NEW, write));
                case "failedCallback" -> () -> register(write, () -> { }, () -> Integer.parseInt("lost"));
                case "nothing" -> () -> { };
                default -> write;
            };
            if (way.equals("cached")) {
                return "status 200";
            }
            (way.matches("before|servletBefore|unguarded") ? write : way.equals("functionBefore") ? function : read).run();
            if (way.equals("entityBefore")) {
                change.run();
            }
            int status = 200;
            for (int i = way.equals("unguarded") ? 0 : way.equals("loop") ? 2 : 1; i > 0; i--) {
                status = Guard.unsigned(jdbc.getDataSource())
                        .handle("POST", "/", request::getHeader, null, (connection, call) -> Shop.run(effect));
            }
            if (way.equals("entityAfter")) {
                runMethod(PROPAGATION_REQUIRED, change);
            }
            (way.equals("after") ? write : way.equals("functionAfter") ? function : read).run();
            return "status " + status;
        }

        @PostMapping({"/action/static/{test:isRun}/{id}", "/action/static/{test:isSuccess}/{id}"})
        String enter(@PathVariable("test") String test, @PathVariable("id") int id, HttpServletRequest request) {
            runMethod(PROPAGATION_REQUIRED, () -> {
                Guard.Verdict verdict =
                        Guard.enter(DataSourceUtils.getConnection(jdbc.getDataSource()), Call.of(request::getHeader));
                if (test.equals("isRun") ? verdict == Guard.Verdict.RUN : verdict.isSuccess()) {
                    jdbc.update("update account set balance = balance + 1 where id = ?", id);
                }
                jdbc.queryForList("select * from account where id = ?", id);
            });
            return "status 200";
        }

        @PostMapping({"/action/async/{way:refuses}/{id}", "/action/async/{way:throws}/{id}", "/compensate/async/{way}/{id}"})
        Callable<String> handleLater(@PathVariable("way") String way, HttpServletRequest request) {
            return () -> {
                try {
                    Guard.unsigned(jdbc.getDataSource()).handle("POST", "/", request::getHeader, null, (connection, call) -> {
                        throw way.equals("refuses") ? new Guard.Refusal("full") : new ArithmeticException();
                    });
                } catch (ArithmeticException e) {
                    return "failed";
                }
                return "done";
            };
        }

        @PostMapping("/action/dropsException/{id}")
        void dropException(HttpServletRequest request) {
            assertThrows(SQLException.class, () -> Guard.unsigned(jdbc.getDataSource())
                    .handle("POST", "/", request::getHeader, null, (connection, call) -> {
                        throw new SQLException("no connection");
                    }));
        }

        @PostMapping({"/action/advised/before/{id}", "/action/advised/within/{id}", "/action/advised/declined/{id}"})
        void failWithAdvice(HttpServletRequest request) throws SQLException {
            if (request.getRequestURI().contains("before")) {
                throw new EmptyStackException();
            }
            Guard.unsigned(jdbc.getDataSource()).handle("POST", "/", request::getHeader, null, (connection, call) -> {
                throw new EmptyStackException();
            });
        }

        @ExceptionHandler(EmptyStackException.class)
        Map<String, String> respondWithSuccess(HttpServletRequest request) {
            return Map.of("result", request.getRequestURI().contains("declined") ? "FAILURE" : "error");
        }

        @PostMapping("/action/dropsStatus/{id}")
        void dropStatus(HttpServletRequest request) throws Exception {
            Guard.unsigned(jdbc.getDataSource()).handle("POST", "/", request::getHeader, null, (connection, call) -> {
                throw new Guard.Refusal("no funds");
            });
        }

        @PostMapping("/action/forwards/{id}")
        void forward(HttpServletRequest request, HttpServletResponse response) throws Exception {
            dropStatus(request);
            request.getRequestDispatcher("/soldOut").forward(request, response);
        }

        @PostMapping("/action/status/{status}")
        void respond(@PathVariable("status") int status, HttpServletResponse response) throws Exception {
            response.sendError(status);
        }

        @PostMapping("/soldOut")
        String showPage() {
            return "sold out";
        }

        @PostMapping("/action/sends/{client}/{method}/{status}")
        void send(@PathVariable("client") String client, @PathVariable("method") String method,
                @PathVariable("status") int status, HttpServletRequest request, HttpServletResponse response) throws Exception {
            response.setStatus(Guard.unsigned(jdbc.getDataSource()).handle("POST", "/", request::getHeader, null, (own, call) -> {
                if (client.equals("webClient")) { // another host name, because each service causes one warning
                    webClient.method(HttpMethod.valueOf(method)).uri("http://localhost:" + request.getLocalPort() + "/other")
                            .retrieve().toBodilessEntity().block();
                } else {
                    http.execute("http://127.0.0.1:" + request.getLocalPort() + "/other", HttpMethod.valueOf(method), null, null);
                }
                if (status == 409) {
                    throw new Guard.Refusal("no funds");
                }
            }));
        }

        @RequestMapping("/other")
        void receive() {
        }

        /** Another transaction adds {@code rival} after the handler's lookup. */
        @PostMapping("/action/stale/{rival}/{id}")
        String debit(@PathVariable("rival") int rival, @PathVariable("id") int id, HttpServletRequest request) throws Exception {
            Shop.Account account = entities.find(Shop.Account.class, id);
            Service.connect(POSTGRESQL).update("update account set balance = balance + ? where id = ?", rival, id);
            return "status " + Guard.unsigned(jdbc.getDataSource())
                    .handle("POST", "/", request::getHeader, null, (connection, call) -> account.balance--);
        }

        /** The rival comes after the lookup of the effect. */
        @PostMapping("/action/race/{id}")
        String race(@PathVariable("id") int id, HttpServletRequest request) throws Exception {
            return "status " + Guard.unsigned(jdbc.getDataSource())
                    .handle("POST", "/", request::getHeader, null, (own, call) -> debitBesideRival(own, id));
        }

        /** As a broker's listener, which has no request. */
        String consume(String message, int id, boolean locksLate) {
            try {
                Guard.unsigned(jdbc.getDataSource()).consumeMessage("debits", name -> message, (own, call) -> {
                    debitBesideRival(own, id);
                    if (locksLate) {
                        entities.lock(entities.find(Shop.Account.class, id), LockModeType.PESSIMISTIC_WRITE);
                    }
                    entities.flush();
                });
                return "status 200";
            } catch (SQLException | RuntimeException e) {
                return describeFailure(e);
            }
        }

        private void debitBesideRival(Connection own, int id) throws SQLException {
            entities.find(Shop.Account.class, id).balance--;
            if (rivals.add(id)) {
                Service.connect(own.getMetaData().getURL().contains("postgresql") ? POSTGRESQL : MARIADB)
                        .update("update account set balance = balance + 5 where id = ?", id);
            }
        }

        @ExceptionHandler
        @ResponseStatus
        String describeFailure(Exception e) {
            return Service.describe(e);
        }

        private void runMethod(int propagation, Code work) {
            TransactionTemplate template = new TransactionTemplate(manager);
            template.setPropagationBehavior(propagation);
            template.executeWithoutResult(status -> Shop.run(work));
        }

        private static void register(Code now, Code beforeCommit, Code afterCommit) {
            Shop.run(now);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    Shop.run(beforeCommit);
                }

                @Override
                public void afterCommit() {
                    Shop.run(afterCommit);
                }
            });
        }
    }

    @ParameterizedTest
    @CsvSource({"false, true,", "true, false,", "false, all,", "true, all,", "false, all, intended", "true, false, refused"})
    void theRowsMatchTheSetting(boolean jta, String strict, String list) throws Exception {
        int port = Service.findFreePort();
        openAccount(POSTGRESQL); // creates the table
        Service.connect(POSTGRESQL).execute(Service.ADD_ONE);
        String[] pool = jta ? new String[] {"assent.datasource-resource=bank-a", "assent.propagation.join=true",
            "assent.propagation.key=" + Service.KEY} : new String[0];
        try (ConfigurableApplicationContext context = new SpringApplicationBuilder(Participant.class)
                .properties(Service.DIAGNOSTICS).properties(pool)
                .properties("assent.nodes=" + Service.NODES, "server.port=" + port, "server.shutdown=immediate",
                        "spring.datasource.url=" + POSTGRESQL, "assent.strict=" + strict,
                        list == null ? "assent.intended="
                                : "assent." + list + "=separate-writes,shared-guards,empty-actions,failed-requests,locks,"
                                        + "sent-requests")
                .run()) {
            for (Situation situation : SITUATIONS) {
                boolean doubtful = situation.text != null && !"intended".equals(list);
                boolean refuses = "refused".equals(list) || strict.equals("all") && situation.isRefusedByAll();
                check(port, situation, doubtful && refuses, doubtful && !refuses && !situation.path.equals("functionAfter"));
            }
            boolean warns = !"intended".equals(list);
            check(port, new Situation("nothing", "action", "has run no statement", 0, 0), false, warns);
            check(port, new Situation("loop", "action", null, 1, 1), false, false);
            check(port, new Situation("static/isRun", "action", null, 1, 1), false, false);
            check(port, new Situation("static/isSuccess", "action", null, 2, 2), false, false);
            check(port, new Situation("nothing", "cancel", null, 0, 0), false, false);
            checkFailedCallback(port);
            checkRefusalBeforeCommit(Guard.unsigned(context.getBean(JdbcTemplate.class).getDataSource()));
            check(port, new Situation("stale/0", "action", null, -1, -1), false, false);
            check(port, new Situation("stale/5", "action", "Account.balance", "refused".equals(list) ? 0 : 4, 10),
                    "refused".equals(list), list == null);
            assertEquals(List.of(), Findings.collect(() -> assertEquals(200, send(port, "y" + port, "action", "advised/declined",
                    0).statusCode())));
            assertEquals(List.of(), Findings.collect(() -> assertEquals(200, send(port, "z" + port, "compensate", "async/empty",
                    0).statusCode())));
            for (String path : List.of("dropsStatus", "forwards", "dropsException", "advised/before", "advised/within",
                    "async/refuses", "async/throws")) {
                int status = path.matches("dropsStatus|forwards|async/refuses") ? 409 : 500;
                List<String> warnings = Findings.collect(() -> assertEquals(
                        "refused".equals(list) ? status : 200,
                        send(port, "x" + port, "action", path, 0).statusCode()));
                assertEquals(list == null ? List.of(true) : List.of(), warnings.stream()
                        .map(each -> each.contains(status == 409 ? "has returned 409" : "because of an exception")).toList());
            }
        }
    }

    /** Spring Boot gives the unit JTA, although the pool is the application's. */
    @Test
    void jpaOnALazyPoolBesideJtaCommitsWithTheGuardRow() throws Exception {
        int port = Service.findFreePort();
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setJdbcUrl(POSTGRESQL);
            try (ConfigurableApplicationContext context = new SpringApplicationBuilder(Participant.class)
                    .properties(Service.DIAGNOSTICS)
                    .initializers((GenericApplicationContext c) -> c.registerBean(DataSource.class,
                            () -> new LazyConnectionDataSourceProxy(pool), definition -> definition.setPrimary(true)))
                    .properties("assent.nodes=" + Service.NODES, "server.port=" + port, "server.shutdown=immediate",
                            "assent.datasources.bank-b.url=" + MARIADB).run()) {
                for (String path : List.of("entity", "entityBefore", "beforeCommit")) {
                    check(port, new Situation(path, "action", null, 1, 1), false, false);
                }
                check(port, new Situation("entityBefore", "compensate", null, 0, 0), false, false);
                check(port, new Situation("stale/0", "action", null, -1, -1), false, false);
                check(port, new Situation("afterCommit", "action", null, 2, 2), false, false);
                checkFailedCallback(port);
                checkRefusalBeforeCommit(Guard.unsigned(context.getBean(DataSource.class)));
            }
        }
    }

    /** A refusal makes the result correct, because the call is repeated. */
    @ParameterizedTest
    @CsvSource({"true, view, locks", "true, handler,", "false, handler, locks", "false, view,", "false, listener,",
        "true, listener, locks", "true, jta-listener, locks", "false, late-lock-listener, locks"})
    void anEffectThatLosesAnUpdateIsReported(boolean isPostgresql, String way, String refused) throws Exception {
        int port = Service.findFreePort();
        String database = isPostgresql ? POSTGRESQL : MARIADB;
        int account = openAccount(database);
        ConfigurableApplicationContext context = new SpringApplicationBuilder(Participant.class)
                .properties(Service.DIAGNOSTICS).properties(
                "assent.nodes=" + Service.NODES, "server.port=" + port, "server.shutdown=immediate",
                "spring.datasource.url=" + database + (isPostgresql ? "" : "&sessionVariables=innodb_snapshot_isolation=OFF"),
                "spring.jpa.open-in-view=" + way.equals("view"),
                way.startsWith("jta") ? "assent.datasource-resource=bank-a" : "assent.intended=",
                "assent.refused=" + (refused == null ? "" : refused)).run();
        try (context) {
            List<String> responses = new ArrayList<>();
            Participant participant = context.getBean(Participant.class);
            String message = UUID.randomUUID().toString();
            Supplier<String> deliver = () -> participant.consume(message, account, way.startsWith("late"));
            List<String> warnings = Findings.collect(() -> responses.addAll(
                    way.endsWith("listener") ? List.of(deliver.get(), deliver.get())
                            : callTwice(port, "action", "race", account)));
            assertTrue(responses.get(0).contains(refused == null ? "status 200" : "Account.balance"), responses.get(0));
            assertEquals("status 200", responses.get(1));
            assertEquals(refused == null ? List.of(true) : List.of(),
                    warnings.stream().map(each -> each.contains("Account.balance")).toList());
            assertEquals(refused == null ? -1 : 4, readBalance(database, account));
        }
    }

    private static void check(int port, Situation situation, boolean refused, boolean warned) {
        int account = openAccount(POSTGRESQL);
        List<String> responses = new ArrayList<>();
        List<String> warnings = Findings.collect(() -> responses.addAll(callTwice(port, situation.op, situation.path, account)));
        String found = situation + ": " + responses + warnings;
        assertTrue(responses.stream().allMatch(each -> each.contains(refused ? situation.text : "status 200")), found);
        assertEquals(warned ? List.of(true) : List.of(),
                warnings.stream().map(each -> each.contains("" + situation.text)).toList(), found);
        assertEquals(refused ? situation.refusedBalance : situation.balance, readBalance(POSTGRESQL, account), found);
    }

    private static void checkRefusalBeforeCommit(Guard guard) throws SQLException {
        Map<String, String> headers = Map.of("Assent-Xid", "" + UUID.randomUUID(), "Assent-Branch", "b", "Assent-Op", "action");
        assertEquals(409, guard.handle("POST", "/", headers::get, null, (connection, call) ->
                Participant.register(() -> { }, () -> {
                    throw new Guard.Refusal("too heavy");
                }, () -> { })));
    }

    private static void checkFailedCallback(int port) throws Exception {
        int account = openAccount(POSTGRESQL);
        List<String> errors = new CopyOnWriteArrayList<>();
        Logger log = Logger.getLogger("assent.client");
        Level level = log.getLevel();
        log.setLevel(Level.SEVERE);
        log.setFilter(entry -> !errors.add(entry.getMessage()));
        try {
            assertEquals("status 200", callTwice(port, "action", "failedCallback", account).get(1));
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        assertEquals(List.of(true), errors.stream().map(each -> each.contains("skips the effect")).toList());
        assertEquals(1, readBalance(POSTGRESQL, account));
    }

    private static List<String> callTwice(int port, String op, String path, int account) throws Exception {
        String xid = UUID.randomUUID().toString();
        if (op.equals("confirm")) {
            call(port, xid, "try", "lookup", openAccount(POSTGRESQL));
        }
        return List.of(call(port, xid, op, path, account), call(port, xid, op, path, account));
    }

    private static String call(int port, String xid, String op, String path, int account) throws Exception {
        return send(port, xid, op, path, account).body();
    }

    private static HttpResponse<String> send(int port, String xid, String op, String path, Object account) throws Exception {
        return HTTP.send(HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + "/" + op + "/" + path + "/" + account))
                .headers("Assent-Xid", xid, "Assent-Branch", "b", "Assent-Op", op).POST(HttpRequest.BodyPublishers.noBody())
                .build(), HttpResponse.BodyHandlers.ofString());
    }
}
