package assent.spring.internal.steps;

import assent.client.internal.Warnings;
import assent.client.internal.global.Engine;
import assent.spring.internal.BootClasses;
import assent.spring.internal.jpa.StaleEntities;
import assent.spring.internal.proxies.NewCalls;
import assent.spring.internal.proxies.SelfCalls;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.StaticMethodMatcherPointcutAdvisor;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfigurationPackages;
import org.springframework.core.Ordered;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/** Finds the steps of all beans, and intercepts their calls. It refuses at the start what could bypass that. */
public final class StepPostProcessor implements BeanPostProcessor, SmartInitializingSingleton, Ordered {
    private final ConfigurableListableBeanFactory beans;
    private final SingletonSupplier<StepRunner> runner;
    private final Map<Class<?>, Set<Method>> annotated = new ConcurrentHashMap<>();
    /** The beans whose own class has steps, which another post-processor may hide. */
    private final Set<String> expected = ConcurrentHashMap.newKeySet();
    /** Also by their former names. */
    private final Map<String, BoundStep> steps = new ConcurrentHashMap<>();
    private volatile boolean started;

    /** Applies to the steps of one bean. */
    static final class StepAdvisor extends StaticMethodMatcherPointcutAdvisor {
        private final transient Class<?> type;
        private final transient Map<Method, BoundStep> declared;
        private final transient Map<Method, BoundStep> invoked = new ConcurrentHashMap<>();

        StepAdvisor(Class<?> type, Map<Method, BoundStep> declared) {
            this.type = type;
            this.declared = declared;
        }

        BoundStep findStep(Method method) {
            return invoked.computeIfAbsent(method, same -> declared.get(AopUtils.getMostSpecificMethod(method, type)));
        }

        @Override
        public boolean matches(Method method, Class<?> targetClass) {
            return findStep(method) != null;
        }

        @Override
        public boolean equals(Object other) {
            return other == this;
        }

        @Override
        public int hashCode() {
            return type.hashCode();
        }
    }

    public StepPostProcessor(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
        this.runner = SingletonSupplier.of(() -> beans.getBeanProvider(StepRunner.class).getIfAvailable(() -> {
            throw new IllegalStateException("assent.steps.url: the application has steps, so set it to the URL at which the "
                    + "cluster reaches any of its instances, such as https://stock:8443");
        }));
    }

    /** After Spring has added its own proxies. */
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    public Collection<BoundStep> listSteps() {
        return steps.values();
    }

    /** Null if there is none. */
    BoundStep findStep(String name) {
        return steps.get(name);
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (!findAnnotated(bean.getClass()).isEmpty()) {
            expected.add(name);
        }
        return bean;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        Class<?> type = ClassUtils.getUserClass(AopProxyUtils.ultimateTargetClass(bean));
        Set<Method> methods = Proxy.isProxyClass(type) ? Set.of() : findAnnotated(type);
        boolean hidden = expected.remove(name)
                || Proxy.isProxyClass(bean.getClass()) && !findAnnotated(bean.getClass()).isEmpty();
        if (methods.isEmpty() && hidden) {
            throw new IllegalStateException("the bean '" + name + "' has a step behind a proxy that does not lead to a class "
                    + "with that step, as those of Feign and of repositories do not. Declare the step in a class of your own");
        }
        if (methods.isEmpty()) {
            return bean;
        }
        Map<Method, BoundStep> declared = new HashMap<>();
        methods.forEach(method -> declared.put(method, register(new StepMethod(type, method), bean, name)));
        Object proxy = intercept(bean, type, declared);
        if (started) {
            Warnings.SPRING.logOnce("The bean {0} has steps, but is created after the start, so a new instance "
                    + "cannot run their callbacks. Let its FactoryBean or @Lazy method declare its class", name);
            verify(declared.values());
        }
        return proxy;
    }

    /** A new instance must know all steps for their callbacks, so lazy beans are created too. */
    @Override
    public void afterSingletonsInstantiated() {
        Set<Class<?>> types = new HashSet<>();
        for (String name : beans.getBeanDefinitionNames()) {
            Class<?> type = beans.getBeanDefinition(name).isAbstract() ? null : beans.getType(name, false);
            if (type != null && !findAnnotated(type).isEmpty()) {
                requireSingleton(name);
                beans.getBean(name);
            }
            Stream.of(type, beans.isFactoryBean(name) ? beans.getType(BeanFactory.FACTORY_BEAN_PREFIX + name, false) : null)
                    .filter(Objects::nonNull).map(ClassUtils::getUserClass).forEach(types::add);
        }
        if (beans.getBeanNamesForType(Engine.class).length > 0) {
            new NewCalls(beans.getBeanClassLoader(), listPackages(), type -> !findAnnotated(type).isEmpty()).check(types);
        }
        started = true;
        verify(steps.values());
        if (!steps.isEmpty() && BootClasses.HAS_HIBERNATE) {
            StaleEntities.install(runner.obtain().engine, beans);
        }
        annotated.clear();
    }

    /** Those of the application and of its steps, cut to two parts, such as {@code com.example}. */
    private List<String> listPackages() {
        Stream<String> declared = AutoConfigurationPackages.has(beans) ? AutoConfigurationPackages.get(beans).stream()
                : Stream.empty();
        return Stream.concat(declared, steps.values().stream().map(step -> step.method.type.getPackageName()))
                .map(name -> name.replaceFirst("^([^.]+\\.[^.]+)\\..*", "$1")).distinct().toList();
    }

    private void verify(Collection<BoundStep> added) {
        added.forEach(step -> runner.obtain().prepare(step));
    }

    private Set<Method> findAnnotated(Class<?> type) {
        return annotated.computeIfAbsent(ClassUtils.getUserClass(type), StepMethod::findAnnotated);
    }

    private void requireSingleton(String name) {
        if (beans.containsBeanDefinition(name) && !beans.getMergedBeanDefinition(name).isSingleton()) {
            throw new IllegalStateException("the bean '" + name + "' has steps, so it must be a singleton: their callbacks run "
                    + "later, and perhaps in another process");
        }
    }

    private BoundStep register(StepMethod method, Object bean, String beanName) {
        requireSingleton(beanName);
        String caller = SelfCalls.findCaller(method.type, method.method,
                Stream.of(method.confirm, method.cancel).filter(Objects::nonNull).map(StepMethod.Callback::method).toList());
        method.require(caller == null, caller + ", which bypasses Spring's proxy, so nothing would compensate it. Move the "
                + "step to another bean");
        method.require(bean instanceof Advised || !Modifier.isFinal(method.type.getModifiers()),
                "its class is final, so Spring cannot create a proxy");
        BoundStep step = new BoundStep(method, bean);
        for (String name : method.listNames()) {
            BoundStep other = steps.putIfAbsent(name, step);
            if (other != null) {
                throw method.refuse("its name '" + name + "' is also that of " + other.method + ". Each step needs its own name, "
                        + "and its class only one bean");
            }
        }
        return step;
    }

    /**
     * The step encloses its own {@code @Transactional}, which would otherwise hide that the caller has no transaction. An aspect
     * within it may change the call, so a second interceptor sits next to the method.
     */
    private Object intercept(Object bean, Class<?> type, Map<Method, BoundStep> declared) {
        StepAdvisor outer = new StepAdvisor(type, declared);
        StepAdvisor inner = new StepAdvisor(type, declared);
        outer.setAdvice((MethodInterceptor) call -> {
            runner.obtain().engine.checkCaller();
            return runner.obtain().runStep(outer.findStep(call.getMethod()), call);
        });
        inner.setAdvice((MethodInterceptor) call -> runner.obtain().observeMethod(call));
        if (bean instanceof Advised advised && !advised.isFrozen()) {
            Advisor[] present = advised.getAdvisors();
            int position = 0;
            while (position < present.length && !(present[position].getAdvice() instanceof TransactionInterceptor)) {
                position++;
            }
            advised.addAdvisor(position, outer);
            advised.addAdvisor(inner);
            return bean;
        }
        ProxyFactory factory = new ProxyFactory(bean);
        factory.setProxyTargetClass(true);
        factory.addAdvisors(outer, inner);
        return factory.getProxy(beans.getBeanClassLoader());
    }
}
