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
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(AssentExtension.class)
@ResourceLock("assent.junit.DevNode")
public @interface AssentTest {
}
