package assent.spring.internal.proxies;

import java.io.IOException;
import java.io.InputStream;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;
import org.springframework.asm.AnnotationVisitor;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.context.annotation.Bean;
import org.springframework.util.ClassUtils;

/**
 * Finds code that creates an object with steps which does not become a bean, and therefore has no proxy. It reads what the
 * application's beans can reach: the classes that they create, and the static methods that they call. Unit tests are not reached.
 */
public final class NewCalls {
    private static final String BEAN = Type.getDescriptor(Bean.class);
    private static final String CONSTRUCTOR = "<init>";
    private static final String INITIALIZER = "<clinit>";

    private final ClassLoader loader;
    /** The internal names of the application's classes start with one of these. */
    private final Collection<String> prefixes;
    private final Predicate<Class<?>> hasSteps;
    /** For each class, its methods by name and descriptor. */
    private final Map<String, Map<String, Body>> classes = new HashMap<>();
    private final Set<Visit> visited = new HashSet<>();
    private final Deque<Visit> pending = new ArrayDeque<>();

    /** The call of a constructor or of a static method. */
    private record Target(String owner, String name, String descriptor) {
    }

    /** {@code product} is the type of the bean whose factory method has led here, or null. */
    private record Visit(Body body, Class<?> product) {
    }

    public NewCalls(ClassLoader loader, Collection<String> packages, Predicate<Class<?>> hasSteps) {
        this.loader = loader;
        this.prefixes = packages.stream().map(name -> name.replace('.', '/') + "/").toList();
        this.hasSteps = hasSteps;
    }

    /** Throws if code that these classes can reach makes such an object. */
    public void check(Collection<Class<?>> beanTypes) {
        beanTypes.forEach(this::addClass);
        for (Visit visit = pending.poll(); visit != null; visit = pending.poll()) {
            for (Target target : visit.body.targets) {
                if (!target.name.equals(CONSTRUCTOR)) {
                    addStaticCall(target, visit.product);
                    continue;
                }
                Class<?> created = load(target.owner);
                if (created != null && hasSteps.test(created)
                        && (visit.product == null || !visit.product.isAssignableFrom(created))) {
                    throw new IllegalStateException(visit.body + " creates a " + created.getName() + " with 'new'. Only a bean "
                            + "has Spring's proxy, so nothing would confirm or compensate the steps of that object. Inject it, "
                            + "and declare it as a component or with a @Bean method of its own");
                }
                addClass(created);
            }
        }
    }

    private void addClass(Class<?> type) {
        for (Class<?> each = type; each != null; each = each.getSuperclass()) {
            for (Body body : read(Type.getInternalName(each)).values()) {
                boolean isFactory = body.isBeanMethod
                        || body.name.equals("getObject") && FactoryBean.class.isAssignableFrom(type);
                if (isFactory || !body.isStatic || body.name.equals(INITIALIZER) || body.name.equals("main")) {
                    add(body, isFactory ? load(body.result.getInternalName()) : null);
                }
            }
        }
    }

    private void addStaticCall(Target target, Class<?> product) {
        Body body = read(target.owner).get(target.name + target.descriptor);
        if (body != null && !body.isBeanMethod) {
            add(body, product);
        }
    }

    private void add(Body body, Class<?> product) {
        if (visited.add(new Visit(body, product))) {
            pending.add(new Visit(body, product));
        }
    }

    /** Null for a class of an optional dependency. */
    private Class<?> load(String name) {
        try {
            return ClassUtils.forName(name.replace('/', '.'), loader);
        } catch (ClassNotFoundException | LinkageError e) {
            return null;
        }
    }

    /** A library's class, and a generated one, have no methods here. */
    private Map<String, Body> read(String owner) {
        boolean isOwn = !owner.contains("/") || prefixes.stream().anyMatch(owner::startsWith);
        return !isOwn ? Map.of() : classes.computeIfAbsent(owner, same -> {
            Map<String, Body> methods = new HashMap<>();
            try (InputStream bytes = loader.getResourceAsStream(owner + ClassUtils.CLASS_FILE_SUFFIX)) {
                if (bytes != null) {
                    new ClassReader(bytes).accept(new ClassVisitor(SpringAsmInfo.ASM_VERSION) {
                        @Override
                        public MethodVisitor visitMethod(int access, String name, String descriptor, String signature,
                                String[] exceptions) {
                            return methods.computeIfAbsent(name + descriptor, key -> new Body(owner, access, name, descriptor));
                        }
                    }, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
                }
            } catch (IOException | IllegalArgumentException e) { // the class is newer than Spring's reader
                methods.clear();
            }
            return methods;
        });
    }

    private static final class Body extends MethodVisitor {
        final String name;
        final Type result;
        final boolean isStatic;
        final List<Target> targets = new ArrayList<>();
        boolean isBeanMethod;
        private final String owner;

        Body(String owner, int access, String name, String descriptor) {
            super(SpringAsmInfo.ASM_VERSION);
            this.owner = owner;
            this.name = name;
            this.result = Type.getReturnType(descriptor);
            this.isStatic = (access & Opcodes.ACC_STATIC) != 0;
        }

        @Override
        public AnnotationVisitor visitAnnotation(String descriptor, boolean visible) {
            isBeanMethod |= descriptor.equals(BEAN);
            return null;
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            if (opcode == Opcodes.NEW) {
                targets.add(new Target(type, CONSTRUCTOR, ""));
            }
        }

        @Override
        public void visitFieldInsn(int opcode, String type, String field, String descriptor) {
            if (opcode == Opcodes.GETSTATIC) {
                targets.add(new Target(type, INITIALIZER, "()V"));
            }
        }

        @Override
        public void visitMethodInsn(int opcode, String type, String method, String descriptor, boolean isInterface) {
            if (opcode == Opcodes.INVOKESTATIC) {
                targets.add(new Target(type, method, descriptor));
            }
        }

        /** A lambda or a method reference. */
        @Override
        public void visitInvokeDynamicInsn(String method, String descriptor, Handle bootstrap, Object... arguments) {
            if (arguments.length > 1 && arguments[1] instanceof Handle target
                    && (target.getTag() == Opcodes.H_INVOKESTATIC || target.getTag() == Opcodes.H_NEWINVOKESPECIAL)) {
                targets.add(new Target(target.getOwner(), target.getName(), target.getDesc()));
            }
        }

        @Override
        public String toString() {
            return SelfCalls.describe(owner, name);
        }
    }
}
