package assent.spring.internal.proxies;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import org.springframework.aop.support.AopUtils;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.Label;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Finds a call of a step on {@code this}, which bypasses Spring's proxy. A call on an injected reference to the same bean is
 * correct, so it follows the operand stack to see the receiver. It covers lambdas, method references and inner classes.
 * It also finds a {@code this} that is passed on or stored as a type which has the step, through which any code could call it.
 */
public final class SelfCalls extends ClassVisitor {
    /** The internal names of the bean's class and its supertypes. */
    private final Set<String> owners = new HashSet<>();
    /** The name and descriptor of the step and of what it overrides. */
    private final Set<String> signatures = new HashSet<>();
    /** The descriptors of those among them that have the step. */
    private final Set<String> stepTypes = new HashSet<>();
    /** The internal names of the nested classes that have an outer object. */
    private final Set<String> innerClasses = new HashSet<>();
    /** A callback may reuse the step's method. {@link PlainCalls} refuses that if the application calls the callback itself. */
    private final Set<String> callbacks = new HashSet<>();
    private String className;
    private String caller;

    private SelfCalls() {
        super(SpringAsmInfo.ASM_VERSION);
    }

    /** Returns which method of {@code type}, other than the step's callbacks, does what, or null. */
    public static String findCaller(Class<?> type, Method step, List<Method> callbacks) {
        SelfCalls scan = new SelfCalls();
        callbacks.forEach(each -> scan.callbacks.add(each.getName() + Type.getMethodDescriptor(each)));
        Set<Class<?>> hierarchy = new LinkedHashSet<>();
        collectHierarchy(type, hierarchy);
        Set<Class<?>> scanned = new LinkedHashSet<>(hierarchy);
        for (Class<?> each : hierarchy) {
            scan.owners.add(Type.getInternalName(each));
            for (Method method : ReflectionUtils.getAllDeclaredMethods(each)) {
                if (method.getName().equals(step.getName())
                        && AopUtils.getMostSpecificMethod(method, type).equals(step)) {
                    scan.signatures.add(method.getName() + Type.getMethodDescriptor(method));
                    scan.stepTypes.add(Type.getDescriptor(each));
                }
            }
            List.of(each.getNestMembers()).stream().filter(member -> member.getName().startsWith(each.getName() + "$"))
                    .forEach(scanned::add);
        }
        scanned.stream().filter(each -> each.getEnclosingClass() != null && !Modifier.isStatic(each.getModifiers()))
                .forEach(each -> scan.innerClasses.add(Type.getInternalName(each)));
        scanned.forEach(scan::read);
        return scan.caller;
    }

    static String describe(String owner, String method) {
        return owner.replace('/', '.') + "." + method.replaceFirst("^lambda\\$(.*)\\$\\d+$", "$1") + "()";
    }

    private static void collectHierarchy(Class<?> type, Set<Class<?>> found) {
        if (type != null && !type.getName().startsWith("java.") && found.add(type)) {
            collectHierarchy(type.getSuperclass(), found);
            List.of(type.getInterfaces()).forEach(each -> collectHierarchy(each, found));
        }
    }

    private void read(Class<?> type) {
        className = Type.getInternalName(type);
        try (InputStream bytes = type.getResourceAsStream(ClassUtils.getClassFileName(type))) {
            if (bytes != null) { // a generated class has no file
                new ClassReader(bytes).accept(this, ClassReader.SKIP_DEBUG | ClassReader.EXPAND_FRAMES);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        return (access & Opcodes.ACC_BRIDGE) != 0 || callbacks.contains(name + descriptor) ? null
                : new Stack(name, signatures.contains(name + descriptor),
                        (access & Opcodes.ACC_STATIC) == 0 && owners.contains(className));
    }

    /** Follows the depth of the operand stack in slots, and which of them hold the bean. */
    private final class Stack extends MethodVisitor {
        private final String method;
        private final boolean isStep;
        private final BitSet slots = new BitSet();
        private final BitSet variables = new BitSet();
        private int depth;

        Stack(String method, boolean isStep, boolean hasBean) {
            super(SpringAsmInfo.ASM_VERSION);
            this.method = method;
            this.isStep = isStep;
            variables.set(0, hasBean);
        }

        /** Returns whether the lowest of the popped slots held the bean. */
        private boolean apply(int popped, int pushed) {
            int base = Math.max(0, depth - popped);
            boolean bean = popped > 0 && slots.get(base);
            slots.clear(base, Math.max(base, slots.length()));
            depth = base + pushed;
            return bean;
        }

        private void push(boolean bean) {
            slots.set(depth++, bean);
        }

        private void noteCall(String name, String descriptor) {
            if (signatures.contains(name + descriptor)) {
                caller = describe(className, method) + " calls it on 'this'";
            }
        }

        /** Call it before values of these types are popped. */
        private void noteEscape(Type... types) {
            int slot = depth;
            for (int i = types.length - 1; i >= 0; i--) {
                slot -= types[i].getSize();
                if (slot >= 0 && slots.get(slot) && stepTypes.contains(types[i].getDescriptor())) {
                    caller = describe(className, method) + " hands out 'this'";
                }
            }
        }

        /** A branch leaves the slots below it as they are. */
        @Override
        public void visitFrame(int type, int locals, Object[] local, int size, Object[] stack) {
            int count = 0;
            for (int i = 0; i < size; i++) {
                count += Opcodes.LONG.equals(stack[i]) || Opcodes.DOUBLE.equals(stack[i]) ? 2 : 1;
            }
            apply(Math.max(0, depth - count), Math.max(0, count - depth));
        }

        @Override
        public void visitInsn(int opcode) {
            if (opcode == Opcodes.DUP) {
                push(depth > 0 && slots.get(depth - 1));
            } else {
                int change = measureChange(opcode);
                apply(Math.max(0, -change), Math.max(0, change));
            }
        }

        @Override
        public void visitIntInsn(int opcode, int operand) {
            apply(opcode == Opcodes.NEWARRAY ? 1 : 0, 1);
        }

        @Override
        public void visitVarInsn(int opcode, int index) {
            int size = List.of(Opcodes.LLOAD, Opcodes.DLOAD, Opcodes.LSTORE, Opcodes.DSTORE).contains(opcode) ? 2 : 1;
            if (opcode == Opcodes.ALOAD) {
                push(variables.get(index));
            } else if (opcode < Opcodes.ALOAD) {
                apply(0, size);
            } else {
                variables.set(index, apply(size, 0));
            }
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            if (opcode != Opcodes.CHECKCAST) {
                apply(opcode == Opcodes.NEW ? 0 : 1, 1);
            }
        }

        /** An inner class reaches the bean through its field {@code this$N}. */
        @Override
        public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
            Type type = Type.getType(descriptor);
            int receiver = opcode == Opcodes.GETFIELD || opcode == Opcodes.PUTFIELD ? 1 : 0;
            boolean reads = opcode == Opcodes.GETFIELD || opcode == Opcodes.GETSTATIC;
            if (!reads) {
                noteEscape(type);
            }
            apply(receiver + (reads ? 0 : type.getSize()), reads ? type.getSize() : 0);
            if (reads && name.startsWith("this$") && owners.contains(type.getInternalName())) {
                slots.set(depth - 1);
            }
        }

        /** A step that overrides another may call {@code super}. */
        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            int sizes = Type.getArgumentsAndReturnSizes(descriptor);
            boolean isStatic = opcode == Opcodes.INVOKESTATIC;
            Type[] parameters = Type.getArgumentTypes(descriptor);
            boolean isInner = name.equals("<init>") && parameters.length > 0 && innerClasses.contains(owner);
            if (!name.startsWith("access$")) { // a compiler's accessor; an inner class's first parameter is its outer object
                noteEscape(Arrays.copyOfRange(parameters, isInner ? 1 : 0, parameters.length));
            }
            if (apply((sizes >> 2) - (isStatic ? 1 : 0), sizes & 3) && !isStatic
                    && !(isStep && opcode == Opcodes.INVOKESPECIAL)) {
                noteCall(name, descriptor);
            }
        }

        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            int sizes = Type.getArgumentsAndReturnSizes(descriptor);
            if (apply((sizes >> 2) - 1, sizes & 3) && arguments.length > 1 && arguments[1] instanceof Handle target) {
                noteCall(target.getName(), target.getDesc());
            }
        }

        @Override
        public void visitJumpInsn(int opcode, Label label) {
            apply(opcode == Opcodes.GOTO ? 0 : opcode >= Opcodes.IF_ICMPEQ && opcode <= Opcodes.IF_ACMPNE ? 2 : 1, 0);
        }

        @Override
        public void visitLdcInsn(Object value) {
            apply(0, value instanceof Long || value instanceof Double ? 2 : 1);
        }

        @Override
        public void visitTableSwitchInsn(int min, int max, Label fallback, Label... labels) {
            apply(1, 0);
        }

        @Override
        public void visitLookupSwitchInsn(Label fallback, int[] keys, Label[] labels) {
            apply(1, 0);
        }

        @Override
        public void visitMultiANewArrayInsn(String descriptor, int dimensions) {
            apply(dimensions, 1);
        }
    }

    /** By how many slots an instruction without operands changes the stack. After a return or throw, a frame follows. */
    private static int measureChange(int opcode) {
        return switch (opcode) {
            case Opcodes.LCONST_0, Opcodes.LCONST_1, Opcodes.DCONST_0, Opcodes.DCONST_1, Opcodes.DUP2, Opcodes.DUP2_X1,
                    Opcodes.DUP2_X2 -> 2;
            case Opcodes.DUP_X1, Opcodes.DUP_X2, Opcodes.I2L, Opcodes.I2D, Opcodes.F2L, Opcodes.F2D -> 1;
            case Opcodes.NOP, Opcodes.LALOAD, Opcodes.DALOAD, Opcodes.SWAP, Opcodes.INEG, Opcodes.LNEG, Opcodes.FNEG,
                    Opcodes.DNEG, Opcodes.I2F, Opcodes.L2D, Opcodes.F2I, Opcodes.D2L, Opcodes.I2B, Opcodes.I2C, Opcodes.I2S,
                    Opcodes.ARRAYLENGTH, Opcodes.RETURN -> 0;
            case Opcodes.POP2, Opcodes.LADD, Opcodes.DADD, Opcodes.LSUB, Opcodes.DSUB, Opcodes.LMUL, Opcodes.DMUL, Opcodes.LDIV,
                    Opcodes.DDIV, Opcodes.LREM, Opcodes.DREM, Opcodes.LAND, Opcodes.LOR, Opcodes.LXOR, Opcodes.LRETURN,
                    Opcodes.DRETURN -> -2;
            case Opcodes.IASTORE, Opcodes.FASTORE, Opcodes.AASTORE, Opcodes.BASTORE, Opcodes.CASTORE, Opcodes.SASTORE,
                    Opcodes.LCMP, Opcodes.DCMPL, Opcodes.DCMPG -> -3;
            case Opcodes.LASTORE, Opcodes.DASTORE -> -4;
            default -> opcode <= Opcodes.FCONST_2 ? 1 : -1;
        };
    }
}
