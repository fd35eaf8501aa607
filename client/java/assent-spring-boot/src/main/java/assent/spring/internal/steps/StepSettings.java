package assent.spring.internal.steps;

import assent.client.internal.global.Engine;
import assent.spring.internal.BootClasses;
import assent.spring.internal.LocalManagers;
import assent.spring.steps.StepContext;
import assent.spring.steps.StepTester;
import assent.spring.web.PropagationConfiguration.Propagation;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/** The properties and beans on which steps depend. */
public final class StepSettings {
    /** The name of the bean that serves the callbacks. */
    public static final String FILTER = "assentStepFilter";
    private static final String TENANT_RESOLVER = "org.hibernate.context.spi.CurrentTenantIdentifierResolver";

    /** What {@code ${server.port}} gives if the server chooses its port, if there is no server, and if the port is not set. */
    private static final Pattern UNKNOWN_PORT = Pattern.compile(":(?:0|-1|\\$\\{server\\.port})(?=/|$)");

    public final ListableBeanFactory beans;
    /** Without a final slash. */
    private final String url;
    private final boolean hasUnknownPort;
    private final Environment environment;
    private final Map<DataSource, String> names = new ConcurrentHashMap<>();
    private final SingletonSupplier<Map<String, StepContext>> contexts;

    /** The starter binds this too, and refuses a misspelt property. */
    public record Steps(String url, boolean servedElsewhere) {
    }

    public StepSettings(ListableBeanFactory beans, Environment environment) {
        this.beans = beans;
        this.environment = environment;
        this.url = findUrl(environment).replaceFirst("/+$", "");
        this.hasUnknownPort = UNKNOWN_PORT.matcher(url).find();
        this.contexts = SingletonSupplier.of(() -> beans.getBeansOfType(StepContext.class));
        if (!url.matches("https?://[^\\s/?#@]+(/[A-Za-z0-9._~%/-]*)?") || url.matches(".*://(0\\.0\\.0\\.0|\\[::]).*")
                || UNKNOWN_PORT.matcher(url).replaceFirst("").contains("${")) {
            throw new IllegalArgumentException("assent.steps.url: '" + url + "' is not a URL at which the cluster can reach this "
                    + "service, such as https://stock:8443");
        }
    }

    private static Steps bind(Environment environment) {
        return Binder.get(environment).bindOrCreate("assent.steps", Steps.class);
    }

    /** Empty if none is configured. */
    public static String findUrl(Environment environment) {
        return Objects.requireNonNullElse(bind(environment).url(), environment.getProperty("ASSENT_SERVICE_URL", "")).strip();
    }

    /** An unknown port stands for the one on which the server listens. */
    public String findUrl() {
        if (!hasUnknownPort) {
            return url;
        }
        String port = environment.getProperty("local.server.port");
        Assert.state(port != null || BootClasses.hasBean(beans, StepTester.class), () -> "assent.steps.url: '" + url + "' has no "
                + "port, and no server is listening. In a test, use webEnvironment = RANDOM_PORT, or import StepTester");
        return port == null ? url : UNKNOWN_PORT.matcher(url).replaceFirst(":" + port);
    }

    /** That of the URL, which may be empty. */
    public String path() {
        return url.replaceFirst("^https?://[^/]*", "");
    }

    boolean isServedElsewhere() {
        return bind(environment).servedElsewhere();
    }

    public boolean callsServices() {
        return !bindPropagation().services().isEmpty();
    }

    private Propagation bindPropagation() {
        return Binder.get(environment).bindOrCreate("assent.propagation", Propagation.class);
    }

    List<String> keys() {
        return bindPropagation().key();
    }

    void storeContexts(ObjectNode payload) {
        contexts.obtain().forEach((name, context) -> payload.withObject("/context").put(name, context.getter().get()));
    }

    public void restoreContexts(String step, JsonNode payload) {
        payload.path("context").properties().forEach(stored -> {
            if (!contexts.obtain().containsKey(stored.getKey())) {
                throw new IllegalArgumentException("the step " + step + " has stored a value for the StepContext bean '"
                        + stored.getKey() + "', which no longer exists");
            }
            contexts.obtain().get(stored.getKey()).setter().accept(stored.getValue().textValue());
        });
    }

    public void clearContexts() {
        contexts.obtain().values().forEach(context -> context.setter().accept(null));
    }

    PlatformTransactionManager findManager() {
        if (beans.getBeanProvider(PlatformTransactionManager.class).getIfUnique() instanceof JtaTransactionManager manager) {
            return manager;
        }
        throw new IllegalStateException("steps need assent's transaction manager, but the application has its own. Remove that "
                + "bean, or add a @Primary bean new AssentTransactionManager(jta)");
    }

    /** Why the application can serve no callback or query, or null. */
    public String findDefect() {
        if (!beans.containsBean(FILTER) && !BootClasses.hasBean(beans, StepTester.class)
                && !isServedElsewhere()) {
            return "this is no servlet application, so it cannot serve the callbacks. Add spring-boot-starter-web, or set "
                    + "assent.steps.served-elsewhere=true if other instances do";
        }
        return contexts.obtain().isEmpty() && ClassUtils.isPresent(TENANT_RESOLVER, null)
                && BootClasses.hasBean(beans, ClassUtils.resolveClassName(TENANT_RESOLVER, null))
                ? "Hibernate has tenants, but the callbacks would run without one. Declare the tenant as a StepContext bean"
                : null;
    }

    DataSource findDataSource(StepMethod step, boolean isLocal) {
        DataSource source = step.dataSource.isEmpty() ? beans.getBeanProvider(DataSource.class).getIfUnique()
                : beans.containsBean(step.dataSource) ? beans.getBean(step.dataSource, DataSource.class) : null;
        step.require(source != null, step.dataSource.isEmpty() ? "its guard rows need a database. Set spring.datasource.url, or "
                + "name one of several DataSource beans in the annotation's dataSource"
                : "there is no DataSource bean '" + step.dataSource + "'");
        if (isLocal) {
            return unwrap(source);
        }
        step.require(Engine.findEngine(source) != null || LocalManagers.isRouter(source), "its DataSource bean is no pool of "
                + "assent. Remove the bean and set spring.datasource.url, or create it with AssentJta.optionalDataSource()");
        return source;
    }

    /** The name of its bean, or empty. */
    String findName(DataSource source) {
        return names.computeIfAbsent(source, same -> Stream.of(beans.getBeanNamesForType(DataSource.class, false, false))
                .filter(name -> findSource(name) == source).findFirst().orElse(""));
    }

    /** The primary one if there is no such bean. */
    public DataSource findSource(String name) {
        return unwrap(beans.containsBean(name) ? beans.getBean(name, DataSource.class) : beans.getBean(DataSource.class));
    }

    /** As Spring's transaction managers do. */
    public static DataSource unwrap(DataSource source) {
        return source instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : source;
    }
}
