package assent.junit;

import assent.client.AssentClient;
import assent.spring.internal.BootClasses;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.endpoint.StepEndpoint;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.Ordered;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.test.context.support.TestPropertySourceUtils;
import org.springframework.util.ClassUtils;

/** Connects one Spring application to the development node, whatever cluster its configuration names. */
final class TestApplication implements BeanPostProcessor, ApplicationListener<ContextRefreshedEvent>, Ordered {
    private static final String NAME = "assentTestApplication";
    private static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";

    private final ConfigurableApplicationContext context;
    private final ConfigurableEnvironment environment;
    private final DevNode node;
    private final List<AssentClient> clients = new ArrayList<>();
    /** Null if the application's own server receives the callbacks. */
    private final CallbackServer server;

    TestApplication(ConfigurableApplicationContext context, DevNode node) {
        this.context = context;
        this.environment = context.getEnvironment();
        this.node = node;
        this.server = hasPlainServer() ? null : new CallbackServer();
    }

    /** The class of such a context differs between Spring Boot 3 and 4. The node would not trust a test's certificate. */
    private boolean hasPlainServer() {
        boolean hasTls = environment.getProperty("server.ssl.enabled", Boolean.class, true) && Stream
                .of("bundle", "key-store", "certificate").anyMatch(name -> environment.containsProperty("server.ssl." + name));
        return !hasTls && Stream.of("getWebServer", "getServletContext")
                .allMatch(method -> ClassUtils.hasMethod(context.getClass(), method));
    }

    /** Precedes the start. Only the test's own properties come before these. */
    void install() {
        Map<String, Object> properties = new HashMap<>(Map.of("assent.nodes", node.endpoints(),
                "assent.propagation.key", node.propagationKey(), "assent.steps.served-elsewhere", server != null));
        properties.put("assent.steps.url", server != null ? server.url()
                : "http://127.0.0.1:0" + environment.getProperty("server.servlet.context-path", ""));
        String inlined = TestPropertySourceUtils.INLINED_PROPERTIES_PROPERTY_SOURCE_NAME;
        if (environment.getPropertySources().contains(inlined)) {
            environment.getPropertySources().addAfter(inlined, new MapPropertySource(NAME, properties));
        } else {
            environment.getPropertySources().addFirst(new MapPropertySource(NAME, properties));
        }
        context.getBeanFactory().registerSingleton(NAME, this);
        ((DefaultSingletonBeanRegistry) context.getBeanFactory()).registerDisposableBean(NAME, this::close);
    }

    /** A client that the application builds itself would otherwise reach its real cluster. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof AssentClient original) {
            clients.add(node.addClient(original));
            return clients.getLast();
        } else if (bean instanceof StepEndpoint endpoint && server != null) {
            server.start(endpoint);
        }
        return bean;
    }

    /** The application's own listeners and runners may send messages. */
    @Override
    public void onApplicationEvent(ContextRefreshedEvent event) {
        if (event.getApplicationContext() == context) {
            registerDatabases();
        }
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    void registerDatabases() {
        AssentProperties properties = AssentProperties.bind(environment);
        Map<String, AssentProperties.Database> others = AssentProperties.bindDatabases(environment);
        others.forEach((name, each) -> node.register(name, new DevNode.Database(properties.namespace(), each.url(),
                each.username(), each.password(), name.equals(properties.outboxResource()))));
        Stream.of(properties.outboxResource(), properties.datasourceResource()).filter(Objects::nonNull).distinct()
                .filter(name -> !others.containsKey(name)).forEach(name -> {
                    List<String> login = findLogin();
                    node.register(name, new DevNode.Database(properties.namespace(), login.get(0), login.get(1), login.get(2),
                            name.equals(properties.outboxResource())));
                });
    }

    /** The URL, user and password of the primary data source, also if Testcontainers supplies them. */
    private List<String> findLogin() {
        BeanWrapper pool = new BeanWrapperImpl(findPool(context.getBean(DataSource.class)));
        for (String url : List.of("jdbcUrl", "url")) {
            if (Stream.of(url, "username", "password").allMatch(pool::isReadableProperty) && pool.getPropertyValue(url) != null) {
                return Stream.of(url, "username", "password").map(name -> (String) pool.getPropertyValue(name)).toList();
            }
        }
        if (BootClasses.hasConnectionDetails(context)) {
            return BootClasses.readConnectionDetails(context);
        }
        return Stream.of(environment.getRequiredProperty("spring.datasource.url"),
                environment.getProperty("spring.datasource.username"), environment.getProperty("spring.datasource.password"))
                .toList();
    }

    private static Object findPool(DataSource source) {
        try {
            Class<?> hikari = ClassUtils.forName(HIKARI, source.getClass().getClassLoader());
            return source.isWrapperFor(hikari) ? source.unwrap(hikari) : source;
        } catch (ClassNotFoundException | SQLException e) {
            return source instanceof DelegatingDataSource wrapper ? findPool(wrapper.getTargetDataSource()) : source;
        }
    }

    private void close() {
        clients.forEach(node::removeClient);
        if (server != null) {
            server.close();
        }
    }
}
