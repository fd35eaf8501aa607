package assent.spring.internal.steps;

import assent.client.internal.global.CallerQuery;
import assent.spring.steps.CurrentStep;
import assent.spring.steps.SagaStep;
import assent.spring.steps.TccStep;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationAttributes;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** The declaration of one step. The constructor refuses whatever could not work as declared. */
public final class StepMethod {
    /** The name under which a service receives the callbacks of its processes, as if they were a step. */
    public static final String PROCESS_NAME = "assent-process";
    private static final Set<String> RESERVED_NAMES = Set.of(CallerQuery.NAME, UrlProbe.NAME, PROCESS_NAME);
    private static final List<Class<?>> DEFERRED_RESULTS =
            List.of(Future.class, CompletionStage.class, Flow.Publisher.class, Callable.class, BaseStream.class);
    private static final Set<String> DEFERRED_PACKAGES =
            Set.of("reactor.core.publisher", "org.reactivestreams", "org.springframework.web.context.request.async");
    private static final Set<Integer> PARTICIPATING = Set.of(TransactionDefinition.PROPAGATION_REQUIRED,
            TransactionDefinition.PROPAGATION_SUPPORTS, TransactionDefinition.PROPAGATION_MANDATORY);

    final Class<?> type;
    public final Method method;
    public final String name;
    final List<String> formerNames;
    final boolean alwaysCompensates;
    final boolean requiresTransaction;
    /** Empty for the primary one. */
    final String dataSource;
    /** The keys of the stored arguments: the parameters' names if they were compiled in, and otherwise their positions. */
    final List<String> parameterKeys;
    final List<Type> parameterTypes;
    final Type resultType;
    public final int isolation;
    /** Null for a saga step. */
    final Callback confirm;
    final Callback cancel;

    /** After the step's own parameters, it takes the result and then a {@link CurrentStep}, if these members say so. */
    record Callback(Method method, boolean takesResult, boolean takesStep, int isolation) {
    }

    StepMethod(Class<?> type, Method method) {
        this.type = type;
        this.method = method;
        AnnotationAttributes saga = AnnotatedElementUtils.findMergedAnnotationAttributes(method, SagaStep.class, false, false);
        AnnotationAttributes tcc = AnnotatedElementUtils.findMergedAnnotationAttributes(method, TccStep.class, false, false);
        require(saga == null || tcc == null, "it has both @SagaStep and @TccStep");
        AnnotationAttributes declared = saga != null ? saga : tcc;
        this.name = declared.getString("name").isEmpty() ? type.getSimpleName() + "." + method.getName()
                : declared.getString("name");
        this.formerNames = List.of(declared.getStringArray("formerNames"));
        this.alwaysCompensates = declared.getBoolean("alwaysCompensate");
        this.requiresTransaction = declared.getBoolean("requiresTransaction");
        this.dataSource = declared.getString("dataSource");
        String[] names = new DefaultParameterNameDiscoverer().getParameterNames(method);
        this.parameterKeys = names != null ? List.of(names)
                : IntStream.range(0, method.getParameterCount()).mapToObj(String::valueOf).toList();
        this.parameterTypes = Stream.of(method.getGenericParameterTypes()).map(this::resolve).toList();
        this.resultType = resolve(method.getGenericReturnType());
        this.isolation = checkAnnotations(method);
        this.confirm = saga != null ? null : findCallback(tcc.getString("confirm"));
        this.cancel = findCallback(saga != null ? saga.getString("compensate") : tcc.getString("cancel"));
        checkDeclaration();
    }

    /** The methods of this class that are declared as steps, also by an interface or a superclass. */
    static Set<Method> findAnnotated(Class<?> type) {
        if (type.getClassLoader() == null) { // the JDK's own; a package's name does not tell a library from an application
            return Set.of();
        }
        try {
            return MethodIntrospector.selectMethods(type, (ReflectionUtils.MethodFilter) method ->
                    AnnotatedElementUtils.hasAnnotation(method, SagaStep.class)
                            || AnnotatedElementUtils.hasAnnotation(method, TccStep.class));
        } catch (IllegalStateException | LinkageError e) { // a library's class with an optional dependency
            return Set.of();
        }
    }

    List<String> listNames() {
        return Stream.concat(Stream.of(name), formerNames.stream()).toList();
    }

    /** Whether a value of this type stands for work that has not ended. */
    public static boolean isDeferred(Class<?> result) {
        return DEFERRED_RESULTS.stream().anyMatch(deferred -> deferred.isAssignableFrom(result))
                || DEFERRED_PACKAGES.contains(result.getPackageName());
    }

    public boolean keepsResult() {
        return cancel.takesResult || confirm != null && confirm.takesResult;
    }

    void require(boolean condition, String otherwise) {
        if (!condition) {
            throw refuse(otherwise);
        }
    }

    IllegalStateException refuse(String cause) {
        return new IllegalStateException("cannot use " + this + " as a step: " + cause);
    }

    @Override
    public String toString() {
        return type.getName() + "." + method.getName() + "()";
    }

    private Type resolve(Type generic) {
        return GenericTypeResolver.resolveType(generic, type);
    }

    private void checkDeclaration() {
        for (String each : listNames()) {
            require(!RESERVED_NAMES.contains(each), "the name " + each + " is reserved");
            require(each.matches("(?!\\.+$)[A-Za-z0-9._-]{1,100}"),
                    "the name '" + each + "' must have 1 to 100 letters, digits and ._-");
        }
        for (Map.Entry<Integer, String> modifier
                : Map.of(Modifier.PRIVATE, "private", Modifier.STATIC, "static", Modifier.FINAL, "final").entrySet()) {
            require((method.getModifiers() & modifier.getKey()) == 0,
                    "it is " + modifier.getValue() + ", so Spring's proxy cannot intercept its calls");
        }
        Class<?> result = ResolvableType.forType(resultType).toClass();
        require(!isDeferred(result),
                "it returns a " + result.getSimpleName() + ", but its work must have ended when it returns");
        require(ClassUtils.resolvePrimitiveIfNecessary(result) != Boolean.class
                || cancel.takesResult && (confirm == null || confirm.takesResult), "it returns a boolean that a callback does "
                + "not take, so false would count as a success. Throw an exception for a failure, or take the result");
        require(confirm == null || !confirm.method.equals(cancel.method), "its confirm is also its cancel");
        require(!alwaysCompensates || cancel.takesResult || cancel.takesStep, "with alwaysCompensate, " + cancel.method.getName()
                + "() also runs when there is nothing to undo in the database, so it must take the result or a CurrentStep");
        require(!alwaysCompensates || !cancel.takesResult || !cancel.method.getParameterTypes()[parameterTypes.size()]
                .isPrimitive(), "with alwaysCompensate the result may be null, so " + cancel.method.getName()
                + "() must not take it as a primitive");
    }

    /** Returns the isolation level that the method declares. */
    private int checkAnnotations(Method checked) {
        require(!AnnotatedElementUtils.hasAnnotation(checked, Async.class)
                && !AnnotatedElementUtils.hasAnnotation(type, Async.class),
                checked.getName() + "() is @Async, so its work would run outside the transaction");
        TransactionAttribute attribute = new AnnotationTransactionAttributeSource(false).getTransactionAttribute(checked, type);
        require(attribute == null || PARTICIPATING.contains(attribute.getPropagationBehavior()), "the propagation of "
                + checked.getName() + "() would separate its work from its guard row. Remove it: the method gets a transaction "
                + "of its own");
        return attribute == null ? TransactionDefinition.ISOLATION_DEFAULT : attribute.getIsolationLevel();
    }

    private Callback findCallback(String callbackName) {
        List<Callback> found = new ArrayList<>();
        for (Method candidate : MethodIntrospector.selectMethods(type,
                (ReflectionUtils.MethodFilter) each -> each.getName().equals(callbackName) && !each.equals(method))) {
            Callback callback = matchParameters(candidate);
            if (callback != null) {
                found.add(callback);
            }
        }
        require(found.size() == 1, "its class must have exactly one other method " + callbackName + "() that takes the step's "
                + "parameters, optionally followed by its result and by a CurrentStep, but it has " + found.size());
        Method callback = found.get(0).method;
        require(List.of(void.class, boolean.class, Boolean.class).contains(callback.getReturnType()), callbackName
                + "() must return void or boolean, because no other value could be told from a failure");
        String[] names = new DefaultParameterNameDiscoverer().getParameterNames(callback);
        for (int i = 0; names != null && i < parameterKeys.size(); i++) {
            require(names[i].equals(parameterKeys.get(i)) || !parameterKeys.contains(names[i]), callbackName + "() has the "
                    + "parameter " + names[i] + " at another position than the step, but gets its arguments by position");
        }
        return found.get(0);
    }

    /** Null if they do not fit. */
    private Callback matchParameters(Method candidate) {
        List<String> given = new ArrayList<>(Arrays.stream(candidate.getGenericParameterTypes()).map(this::describe).toList());
        List<String> expected = parameterTypes.stream().map(this::describe).toList();
        boolean takesStep = given.size() > expected.size() && given.get(given.size() - 1).equals(CurrentStep.class.getName());
        if (takesStep) {
            given.remove(given.size() - 1);
        }
        boolean takesResult = given.size() > expected.size() && given.get(given.size() - 1).equals(describe(resultType));
        if (takesResult) {
            given.remove(given.size() - 1);
        }
        return given.equals(expected) ? new Callback(candidate, takesResult, takesStep, checkAnnotations(candidate)) : null;
    }

    private String describe(Type generic) {
        Type resolved = resolve(generic);
        return resolved instanceof Class<?> plain ? ClassUtils.resolvePrimitiveIfNecessary(plain).getName()
                : ResolvableType.forType(resolved).toString();
    }
}
