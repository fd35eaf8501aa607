package assent.spring.web;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;

/** Finds a call of the guard in a handler's code, or in the methods that it calls. It follows no lambda or interface. */
final class GuardCalls extends MethodVisitor {
    private static final Map<Method, Boolean> HANDLERS = new ConcurrentHashMap<>();
    private static final int DEPTH_MAX = 3;

    private final ClassLoader loader;
    private final int depth;
    private boolean isFound;

    private GuardCalls(ClassLoader loader, int depth) {
        super(SpringAsmInfo.ASM_VERSION);
        this.loader = loader;
        this.depth = depth;
    }

    static boolean existIn(Method handler) {
        Class<?> type = handler.getDeclaringClass();
        return HANDLERS.computeIfAbsent(handler, same -> new GuardCalls(type.getClassLoader(), 1)
                .searchMethod(Type.getInternalName(type), handler.getName() + Type.getMethodDescriptor(handler)));
    }

    private boolean searchMethod(String owner, String method) {
        try (InputStream bytes = loader.getResourceAsStream(owner + ".class")) {
            new ClassReader(bytes).accept(new ClassVisitor(api) {
                @Override
                public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] thrown) {
                    return method.equals(name + descriptor) ? GuardCalls.this : null;
                }
            }, ClassReader.SKIP_DEBUG);
            return isFound;
        } catch (IOException | IllegalArgumentException e) { // the class is generated, or newer than Spring
            return false;
        }
    }

    /** A consumer may well ignore a message before it asks the guard. */
    @Override
    public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
        isFound = isFound || (owner.equals("assent/client/Guard") ? name.matches("handle|enter")
                : depth < DEPTH_MAX && !owner.matches("(?:javax?|jakarta|org/springframework)/.*")
                        && new GuardCalls(loader, depth + 1).searchMethod(owner, name + descriptor));
    }
}
