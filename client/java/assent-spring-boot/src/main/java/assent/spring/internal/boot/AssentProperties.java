package assent.spring.internal.boot;

import assent.spring.internal.steps.StepSettings;
import assent.spring.internal.steps.StepSettings.Steps;
import assent.spring.web.PropagationConfiguration.Propagation;
import java.time.Duration;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.PropertySource;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.util.Assert;

/** The properties {@code assent.*}; docs/build/java.md describes them. */
public record AssentProperties(
        @DefaultValue List<String> nodes,
        @DefaultValue("") String namespace,
        String clusterIdentity,
        String token,
        String tokenFile,
        String caFile,
        Boolean jta,
        @DefaultValue("30s") Duration requestTimeout,
        @DefaultValue("60s") Duration transactionTimeout,
        @DefaultValue("10s") Duration recoveryInterval,
        @DefaultValue("jms") String jmsResource,
        String datasourceResource,
        String outboxResource,
        boolean stickyRouting,
        @DefaultValue List<String> outsideDatasources,
        @DefaultValue Propagation propagation,
        @DefaultValue Steps steps,
        @DefaultValue Map<String, Database> datasources) {
    private static final String DATASOURCES = "assent.datasources";
    private static final Pattern VARIABLE = Pattern.compile("ASSENT_DATASOURCES_([A-Z0-9_]+?)_"
            + "(?:URL|USERNAME|PASSWORD|MAX_?CONNECTIONS|PRIMARY|XA_?DATA_?SOURCE_?CLASS_?NAME|PROPERTIES_.+)",
            Pattern.CASE_INSENSITIVE);

    /** Whether the starter provides the transaction manager and the pools. */
    public static boolean usesJta(Environment environment) {
        AssentProperties properties = bind(environment);
        if (properties.jta != null) {
            return properties.jta;
        }
        boolean hasBroker = Binder.get(environment).bind("assent.jms-resource", String.class).isBound();
        return properties.hasXaDatabase(environment) || hasBroker;
    }

    private boolean hasXaDatabase(Environment environment) {
        return datasourceResource != null || !bindDatabases(environment).isEmpty();
    }

    /** Throws unless the settings exist and fit together. */
    public static void check(Environment environment) {
        if (usesJta(environment)) {
            return;
        }
        AssentProperties properties = bind(environment);
        boolean hasUrl = !StepSettings.findUrl(environment).isEmpty();
        Assert.state(!properties.hasXaDatabase(environment), "assent.jta=false excludes XA and AT branches: remove "
                + "assent.datasource-resource and assent.datasources");
        Assert.state(properties.propagation.services().isEmpty() || hasUrl, "assent.steps.url: the cluster may ask a caller "
                + "whether it has committed, so set it to the URL at which the cluster reaches any of its instances, such as "
                + "https://shop:8443. For XA, set assent.datasource-resource or assent.jta=true instead");
    }

    /** An entry of {@code assent.datasources}. */
    public record Database(
            String url,
            String username,
            String password,
            @DefaultValue("10") int maxConnections,
            boolean primary,
            String xaDataSourceClassName,
            @DefaultValue Map<String, String> properties) {
    }

    /** A misspelt property is an error, except among environment variables, which assentctl shares. */
    public static AssentProperties bind(Environment environment) {
        Assert.isTrue(environment.getProperty("assent.jta", "true").matches("(?i)true|false"), "assent.jta: use true or false");
        return new Binder(ConfigurationPropertySources.get(environment), new PropertySourcesPlaceholdersResolver(environment))
                .bindOrCreate("assent", Bindable.of(AssentProperties.class),
                        new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter()));
    }

    /**
     * The entries of {@code assent.datasources}. A variable's name has no dashes, so Spring would make a further entry of
     * {@code ASSENT_DATASOURCES_BANK_A_URL} or {@code ASSENT_DATASOURCES_BANKA_URL}; both belong to {@code bank-a}.
     */
    public static Map<String, Database> bindDatabases(Environment environment) {
        MutablePropertySources files = new MutablePropertySources();
        Set<String> variables = new TreeSet<>(Comparator.reverseOrder()); // a spelling with underscores comes first
        for (PropertySource<?> source : ((ConfigurableEnvironment) environment).getPropertySources()) {
            if (source instanceof SystemEnvironmentPropertySource system) {
                variables.addAll(system.getSource().keySet());
            } else if (!ConfigurationPropertySources.isAttachedConfigurationPropertySource(source)) {
                files.addLast(source);
            }
        }
        Set<String> declared = new Binder(ConfigurationPropertySources.from(files), new PropertySourcesPlaceholdersResolver(
                environment)).bind(DATASOURCES, Bindable.mapOf(String.class, Database.class)).orElse(Map.of()).keySet();
        Map<String, Database> databases = new LinkedHashMap<>(bind(environment).datasources());
        databases.keySet().retainAll(declared);
        for (String variable : variables) {
            Matcher parts = VARIABLE.matcher(variable);
            if (parts.matches() && databases.keySet().stream().noneMatch(name -> squeeze(name).equals(squeeze(parts.group(1))))) {
                String name = parts.group(1).toLowerCase(Locale.ROOT).replace('_', '-');
                databases.put(name, Binder.get(environment).bindOrCreate(DATASOURCES + "." + name, Database.class));
            }
        }
        return databases;
    }

    private static String squeeze(String name) {
        return name.replaceAll("[-_.]", "").toLowerCase(Locale.ROOT);
    }
}
