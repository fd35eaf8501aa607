package assent.spring.internal.steps;

import java.util.List;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AdvisedSupport;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.ReflectiveMethodInvocation;

/** A step together with its bean. */
public final class BoundStep {
    public final StepMethod method;
    /** Null until {@link StepRunner#prepare} has accepted the step. */
    public volatile DataSource dataSource;
    private final Object bean;

    BoundStep(StepMethod method, Object bean) {
        this.method = method;
        this.bean = bean;
    }

    /** Whether its data source is more than a pool, and so may choose a tenant's database or schema. */
    boolean mayBeRouted() {
        return StepDatabases.mayBeRouted(dataSource);
    }

    /**
     * Calls it with the bean's aspects, except for two. A callback has no user whom method security could check, and one that
     * is itself declared as a step runs as a plain method. {@code innermost} runs next to the method.
     */
    Object invoke(StepMethod.Callback callback, Object[] arguments, MethodInterceptor innermost) throws Throwable {
        AdvisedSupport aspects = new AdvisedSupport();
        Object target = bean;
        for (; target instanceof Advised proxy && AopProxyUtils.getSingletonTarget(proxy) != null;
                target = AopProxyUtils.getSingletonTarget(target)) {
            Stream.of(proxy.getAdvisors()).filter(BoundStep::appliesToCallbacks).forEach(aspects::addAdvisor);
        }
        aspects.addAdvice(innermost);
        List<Object> chain = aspects.getInterceptorsAndDynamicInterceptionAdvice(callback.method(), method.type);
        return new ReflectiveMethodInvocation(bean, target, callback.method(), arguments, method.type, chain) { }.proceed();
    }

    private static boolean appliesToCallbacks(Advisor advisor) {
        return !(advisor instanceof StepPostProcessor.StepAdvisor) && Stream.of(advisor, advisor.getAdvice())
                .noneMatch(each -> each.getClass().getName().startsWith("org.springframework.security."));
    }
}
