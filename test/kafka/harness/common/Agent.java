package harness;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Handle;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.GeneratorAdapter;
import org.objectweb.asm.commons.Method;

/** Rewrites classes as they are loaded, so that the methods in {@link Hooks} call the harness. */
public final class Agent implements ClassFileTransformer {
    private static final Method DISPATCH =
        Method.getMethod("Object dispatch(String, String, java.lang.invoke.MethodHandle, Object, Object[])");

    private Agent() {}

    /** The argument is the program to test. Without one, the tests run Apache Kafka's own brokers. */
    public static void premain(String program, Instrumentation instrumentation) {
        Comparisons.install();
        // A client registers its MBean anew for each of its metrics.
        Hooks.disable("org.apache.kafka.common.metrics.JmxReporter", "init", "metricChange", "metricRemoval");
        Version.prepareTests();
        if (program != null && !program.isEmpty()) {
            Version.replaceBrokers(program);
        }
        for (Class<?> loaded : instrumentation.getAllLoadedClasses()) {
            if (Hooks.touches(loaded.getName())) {
                throw new IllegalStateException(loaded + " was loaded before it could be rewritten");
            }
        }
        instrumentation.addTransformer(new Agent());
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] bytes) {
        if (name == null || redefined != null || !Hooks.touches(name.replace('/', '.'))) {
            return null;
        }
        try {
            ClassReader reader = new ClassReader(bytes);
            ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
            reader.accept(new Redirector(reader, writer), 0);
            return writer.toByteArray();
        } catch (RuntimeException | LinkageError e) {
            // The JVM would ignore the error and load the class unchanged, and the tests would pass against Kafka.
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        }
    }

    /** Keeps each redirected method under another name, and puts a call of {@link Hooks#dispatch} in its place. */
    private static final class Redirector extends ClassVisitor {
        private final Type owner;
        private final boolean isInterface;

        Redirector(ClassReader reader, ClassWriter writer) {
            super(Opcodes.ASM9, writer);
            owner = Type.getObjectType(reader.getClassName());
            isInterface = (reader.getAccess() & Opcodes.ACC_INTERFACE) != 0;
        }

        @Override
        public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
            MethodVisitor visitor = super.visitMethod(access, name, descriptor, signature, exceptions);
            int staticFlag = access & Opcodes.ACC_STATIC;
            if ((access & (Opcodes.ACC_ABSTRACT | Opcodes.ACC_BRIDGE)) != 0
                || !Hooks.redirects(owner.getClassName(), name, staticFlag != 0)) {
                return visitor;
            }
            GeneratorAdapter code = new GeneratorAdapter(visitor, access, name, descriptor);
            code.visitCode();
            if (name.equals("<init>")) {
                code.loadThis();
                code.invokeConstructor(Type.getType(Object.class), Method.getMethod("void <init>()"));
                dispatch(code, null);
                return null;
            }
            String renamed = "original$" + name;
            int kind = staticFlag != 0 ? Opcodes.H_INVOKESTATIC : Opcodes.H_INVOKESPECIAL;
            dispatch(code, new Handle(kind, owner.getInternalName(), renamed, descriptor, isInterface));
            return super.visitMethod(Opcodes.ACC_PRIVATE | Opcodes.ACC_SYNTHETIC | staticFlag, renamed, descriptor, signature, exceptions);
        }

        private void dispatch(GeneratorAdapter code, Handle original) {
            code.push(owner.getClassName());
            code.push(code.getName());
            code.push(original);
            if ((code.getAccess() & Opcodes.ACC_STATIC) != 0) {
                code.visitInsn(Opcodes.ACONST_NULL);
            } else {
                code.loadThis();
            }
            code.loadArgArray();
            code.invokeStatic(Type.getType(Hooks.class), DISPATCH);
            code.unbox(code.getReturnType());
            code.returnValue();
            code.endMethod();
        }
    }
}
