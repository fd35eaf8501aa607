package assent.spring;

import java.util.List;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Not part of the API. The thread's sessions of MyBatis, each of which caches queries and may hold a batch of writes. */
public final class Mappers {
    private static final String HOLDER = "org.mybatis.spring.SqlSessionHolder";
    private static final boolean IS_PRESENT = ClassUtils.isPresent(HOLDER, Mappers.class.getClassLoader());

    private Mappers() {
    }

    public static void clearCaches() {
        invokeAll("clearCache");
    }

    /** Does what the end of their transaction would do. */
    static void renew() {
        invokeAll("flushStatements");
        clearCaches();
    }

    private static void invokeAll(String method) {
        if (!IS_PRESENT) {
            return;
        }
        for (Object resource : List.copyOf(TransactionSynchronizationManager.getResourceMap().values())) {
            if (resource.getClass().getName().equals(HOLDER)) {
                invoke(invoke(resource, "getSqlSession"), method);
            }
        }
    }

    private static Object invoke(Object target, String method) {
        return ReflectionUtils.invokeMethod(ClassUtils.getMethod(target.getClass(), method), target);
    }
}
