package assent.spring.diagnostics.steps;

import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.JtaChecks;
import assent.spring.steps.StepMethod;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.framework.Advised;
import org.springframework.beans.factory.config.BeanPostProcessor;

/**
 * Finds an aspect around a step that rejects its result, as validation and {@code @PostAuthorize} do, or runs it again. A
 * rollback of the caller would compensate the step, so only its commit is doubtful.
 */
public final class RejectedResults implements BeanPostProcessor {
    private static final ThreadLocal<Invocation> INNERMOST = new ThreadLocal<>();

    /** {@code reports} has one for each time that the step has committed. */
    private record Invocation(String method, List<Runnable> reports) {
    }

    static void noteCommit(StepMethod step, JtaChecks checks) {
        if (INNERMOST.get() != null && INNERMOST.get().method.equals(step.method.getName())) {
            INNERMOST.get().reports.add(() -> checks.facts().commitChecks.add(() -> checks.doubts.doubtCommit(
                    DoubtfulWork.CAUGHT_ERRORS, "an aspect around the step " + step.name + " has failed or repeated its "
                            + "call after its work had committed, and that work stays. Check the result within the step")));
        }
    }

    /** It has no order, and so follows the processor that adds the advisors of steps. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof Advised proxy && !proxy.isFrozen()
                && Stream.of(proxy.getAdvisors()).anyMatch(each -> each.getClass().getName().endsWith("$StepAdvisor"))) {
            proxy.addAdvice(0, (MethodInterceptor) RejectedResults::countCommits);
        }
        return bean;
    }

    private static Object countCommits(MethodInvocation call) throws Throwable {
        Invocation outer = INNERMOST.get();
        Invocation own = new Invocation(call.getMethod().getName(), new ArrayList<>());
        INNERMOST.set(own);
        int expected = 0;
        try {
            Object result = call.proceed();
            expected = 1;
            return result;
        } finally {
            INNERMOST.set(outer);
            own.reports.stream().skip(expected).forEach(Runnable::run);
        }
    }
}
