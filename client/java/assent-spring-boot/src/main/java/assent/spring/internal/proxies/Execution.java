package assent.spring.internal.proxies;

import assent.client.internal.global.Engine;
import java.lang.reflect.Method;
import java.util.Arrays;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;

/**
 * One call of a step or callback, as seen next to the method. The guard row says that the method has run once with the stored
 * arguments, so no aspect between the two may skip it, repeat it, change them or hide its exception.
 */
public final class Execution implements MethodInterceptor {
    private final Engine engine;
    private final Method method;
    private final Object[] arguments;
    private int count;
    private boolean hasOtherArguments;

    public Execution(Engine engine, Method method, Object[] arguments) {
        this.engine = engine;
        this.method = method;
        this.arguments = arguments.clone();
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        count++;
        hasOtherArguments |= !Arrays.equals(arguments, call.getArguments());
        try {
            return call.proceed();
        } catch (Throwable e) {
            engine.markForRollback(e);
            throw e;
        }
    }

    /** Call it after the aspects have returned. */
    public void verify() {
        if (count != 1 || hasOtherArguments) {
            throw new IllegalStateException("an aspect, such as a cache, has " + (count == 0 ? "skipped " : count > 1
                    ? "repeated " : "changed the arguments of ") + method.getName() + "(), so a compensation would not match its "
                    + "step. Apply that aspect to the method that calls the step");
        }
    }
}
