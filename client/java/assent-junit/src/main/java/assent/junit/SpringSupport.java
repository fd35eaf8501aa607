package assent.junit;

import java.util.List;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.Ordered;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.TestExecutionListener;

/** The hooks by which Spring's test framework finds {@link AssentTest}. They leave other tests alone. */
final class SpringSupport implements ContextCustomizerFactory, TestExecutionListener, Ordered {
    /** Before the listeners that begin the test's transaction and run its SQL. */
    private static final int ORDER = 3500;

    /** All are equal, so that Spring can share an application among classes. */
    private record Customizer() implements ContextCustomizer {
        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            new TestApplication(context, DevNode.obtain()).install();
        }
    }

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        return TestContextAnnotationUtils.hasAnnotation(test, AssentTest.class) ? new Customizer() : null;
    }

    @Override
    public void beforeTestMethod(TestContext test) {
        if (TestContextAnnotationUtils.hasAnnotation(test.getTestClass(), AssentTest.class)) {
            test.getApplicationContext().getBean(TestApplication.class).registerDatabases();
        }
    }

    @Override
    public int getOrder() {
        return ORDER;
    }
}
