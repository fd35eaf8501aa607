package assent.junit;

import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.support.TestPropertySourceUtils;

/**
 * A further Spring Boot application in the test's JVM, such as a service that the tested one calls. It listens on a free port,
 * and is connected to the development node as an application with {@link AssentTest} is.
 */
public final class TestService implements AutoCloseable {
    private final ConfigurableApplicationContext context;

    private TestService(ConfigurableApplicationContext context) {
        this.context = context;
    }

    /** Each property has the form {@code name=value}, and replaces that of the application's files. */
    public static TestService start(Class<?> application, String... properties) {
        return new TestService(new SpringApplicationBuilder(application).initializers(context -> {
            TestPropertySourceUtils.addInlinedPropertiesToEnvironment(context, "server.address=127.0.0.1", "server.port=0",
                    "server.shutdown=immediate");
            TestPropertySourceUtils.addInlinedPropertiesToEnvironment(context, properties);
            new TestApplication(context, DevNode.obtain()).install();
        }).run());
    }

    /** Such as {@code http://127.0.0.1:40123}, without a context path. */
    public String url() {
        return "http://127.0.0.1:" + context.getEnvironment().getRequiredProperty("local.server.port");
    }

    public <T> T getBean(Class<T> type) {
        return context.getBean(type);
    }

    @Override
    public void close() {
        context.close();
    }
}
