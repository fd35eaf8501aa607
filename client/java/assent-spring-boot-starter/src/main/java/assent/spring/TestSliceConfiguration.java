package assent.spring;

import assent.spring.internal.BootClasses;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;

/**
 * Gives {@code @DataJpaTest} and {@code @JdbcTest} the pools if the test keeps the application's databases. An embedded
 * replacement would not join JTA transactions, so other tests keep Spring's local transaction manager.
 */
@AutoConfiguration(beforeName = {BootClasses.DATA_SOURCE_3, BootClasses.DATA_SOURCE_4, BootClasses.LOCAL_MANAGER_3,
    BootClasses.LOCAL_MANAGER_4})
@ConditionalOnProperty(name = "spring.test.database.replace", havingValue = "NONE")
@Conditional(AssentAutoConfiguration.UsesJta.class)
@Import(AssentAutoConfiguration.class)
class TestSliceConfiguration {
}
