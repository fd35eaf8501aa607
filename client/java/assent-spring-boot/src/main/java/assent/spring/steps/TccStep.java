package assent.spring.steps;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Declares a method of a bean as the try of a TCC branch. Each call commits its reservation at once, in a local transaction.
 * When the caller's transaction has ended, the cluster has the confirm or the cancel run once. A try fails by throwing.
 *
 * <p>{@linkplain assent.spring.steps The package} has the rules for steps, their callbacks and their callers.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface TccStep {
    /** The method of the same bean that runs after a commit. It takes the try's parameters, and optionally its result. */
    String confirm();

    /** The method that runs after a rollback, with the same choice of parameters. */
    String cancel();

    /** The name under which the cluster stores the step. By default it is {@code Class.method}. */
    String name() default "";

    /** Earlier names, under which unfinished transactions may still call back. */
    String[] formerNames() default {};

    /**
     * Whether {@link #cancel} also runs if the step has failed or never began, for an effect outside the database. It must
     * then take the result or a {@link CurrentStep}, which tell it whether there is work in the database to undo.
     */
    boolean alwaysCompensate() default false;

    /** If false, a call without a transaction runs as a plain local transaction instead of being refused. */
    boolean requiresTransaction() default true;

    /** The {@code DataSource} bean to which the step writes. By default it is the primary one. */
    String dataSource() default "";
}
