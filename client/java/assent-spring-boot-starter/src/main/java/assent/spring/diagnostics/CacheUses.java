package assent.spring.diagnostics;

import assent.jta.diagnostics.JtaChecks;
import assent.jta.internal.Jdbc;
import assent.spring.internal.pools.ForeignPools;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.AopConfigException;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cache.Cache;
import org.springframework.cache.CacheManager;

/** Notes the joined requests that use Spring's caches. Its annotations ask the {@link CacheManager} for a cache at each call. */
final class CacheUses implements BeanPostProcessor {
    private static final int REGISTRAR_FRAMES = 12;

    private final boolean joins;
    /** The managers whose caches no bean has taken at the start, and so may have kept. */
    private final Set<String> watched = ConcurrentHashMap.newKeySet();
    /** Null until the application has started. */
    private volatile JtaChecks checks;

    CacheUses(boolean joins) {
        this.joins = joins;
    }

    /** Returns whether the application has a cache whose use cannot be seen. */
    boolean startWatching(JtaChecks started, ListableBeanFactory beans) {
        checks = started;
        List<String> managers = List.of(beans.getBeanNamesForType(CacheManager.class, true, false));
        return !watched.containsAll(managers)
                || !managers.isEmpty() && beans.getBeanNamesForType(Cache.class, true, false).length > 0;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!joins || checks != null || !(bean instanceof CacheManager) || ForeignPools.hasFinalMethod(bean)) {
            return bean;
        }
        ProxyFactory factory = new ProxyFactory(bean);
        factory.setProxyTargetClass(true);
        factory.addAdvice((MethodInterceptor) call -> {
            if (call.getMethod().getName().equals("getCache")) {
                noteUse(name);
            }
            return call.proceed();
        });
        try {
            Object proxy = factory.getProxy(bean.getClass().getClassLoader());
            watched.add(name);
            return proxy;
        } catch (AopConfigException | LinkageError e) {
            return bean;
        }
    }

    private void noteUse(String name) {
        if (checks != null) {
            checks.noteCacheUse();
        } else if (!Jdbc.isCalledBy(REGISTRAR_FRAMES, frame -> frame.getClassName().contains(".CacheMetricsRegistrar"))) {
            watched.remove(name);
        }
    }
}
