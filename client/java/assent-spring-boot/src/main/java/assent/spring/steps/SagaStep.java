package assent.spring.steps;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Declares a method of a bean as a step of a saga. Each call commits its work at once, in a local transaction. If the caller's
 * transaction then rolls back, the cluster has the compensation run once. A step reports a failure by throwing.
 *
 * <p>{@linkplain assent.spring.steps The package} has the rules for steps, their callbacks and their callers.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface SagaStep {
    /** The method of the same bean that undoes the step. It takes the step's parameters, and optionally its result. */
    String compensate();

    /** The name under which the cluster stores the step. By default it is {@code Class.method}. */
    String name() default "";

    /** Earlier names, under which unfinished transactions may still call back. */
    String[] formerNames() default {};

    /**
     * Whether {@link #compensate} also runs if the step has failed or never began, for an effect outside the database. It must
     * then take the result or a {@link CurrentStep}, which tell it whether there is work in the database to undo.
     */
    boolean alwaysCompensate() default false;

    /** If false, a call without a transaction runs as a plain local transaction instead of being refused. */
    boolean requiresTransaction() default true;

    /** The {@code DataSource} bean to which the step writes. By default it is the primary one. */
    String dataSource() default "";
}
