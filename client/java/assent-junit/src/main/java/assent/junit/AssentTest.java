package assent.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.ResourceLock;

/**
 * Gives the tests of a class a development node, which is reset around each of them. A method gets it as a parameter of the type
 * {@link DevNode}. A Spring application uses that node, has its databases registered there, and receives its callbacks.
 *
 * <p>All tests of a JVM share one node, so they do not run in parallel. JVMs that share a database or a given node take turns, so
 * give each fork its own database. The application's own tables stay as they are.
 *
 * <p>In Spring, the annotation sets {@code assent.nodes}, {@code assent.steps.url} and the propagation key, and points every
 * {@code AssentClient} bean at the node, without its token. It registers the databases that {@code assent.outbox-resource},
 * {@code assent.datasource-resource} and {@code assent.datasources} name. With {@code webEnvironment = RANDOM_PORT}, callbacks go
 * to the application's server. Otherwise the fixture serves them, without the servlet filters, and so without their traces.
 *
 * <p>In a {@code SpringBootTest} without a node, a step, a send or a start fails at once. A test without Spring configures its
 * service with {@link DevNode#endpoints}, {@link DevNode#propagationKey} and {@link DevNode#registerDatabase}.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(AssentExtension.class)
@ResourceLock("assent.junit.DevNode")
public @interface AssentTest {
}
