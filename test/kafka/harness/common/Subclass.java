package harness;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.GeneratorAdapter;
import org.objenesis.ObjenesisHelper;

/** A generated subclass, or implementation of an interface, whose public methods all call a {@link Target}. */
public final class Subclass extends ClassLoader {
    /** Gets the calls of one object, with the method's index in {@code methods}. */
    public interface Target {
        Object call(int index, Object[] args) throws Throwable;
    }

    private static final Type TARGET = Type.getType(Target.class);

    final List<Method> methods = new ArrayList<>();
    private final Type self;
    private final Class<?> generated;

    Subclass(Class<?> type) {
        super(Subclass.class.getClassLoader());
        self = Type.getObjectType("stub/" + Type.getInternalName(type));
        ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
        writer.visit(Opcodes.V17, Opcodes.ACC_PUBLIC, self.getInternalName(), null,
            Type.getInternalName(type.isInterface() ? Object.class : type),
            type.isInterface() ? new String[] {Type.getInternalName(type)} : null);
        writer.visitField(Opcodes.ACC_PUBLIC, "target", TARGET.getDescriptor(), null, null);
        Set<String> signatures = new HashSet<>(Set.of("equals(Ljava/lang/Object;)Z", "hashCode()I"));
        for (Method method : type.getMethods()) {
            if ((method.getModifiers() & (Modifier.STATIC | Modifier.FINAL)) == 0 && !method.isBridge()
                && signatures.add(method.getName() + Type.getMethodDescriptor(method))) {
                override(writer, method);
            }
        }
        byte[] bytes = writer.toByteArray();
        generated = defineClass(null, bytes, 0, bytes.length);
    }

    private void override(ClassWriter writer, Method method) {
        var code = new GeneratorAdapter(Opcodes.ACC_PUBLIC, org.objectweb.asm.commons.Method.getMethod(method), null, null, writer);
        code.loadThis();
        code.getField(self, "target", TARGET);
        code.push(methods.size());
        code.loadArgArray();
        code.invokeInterface(TARGET, org.objectweb.asm.commons.Method.getMethod("Object call(int, Object[])"));
        code.unbox(code.getReturnType());
        code.returnValue();
        code.endMethod();
        methods.add(method);
    }

    /** Makes an object without running a constructor. */
    Object instantiate(Target target) throws ReflectiveOperationException {
        Object object = ObjenesisHelper.newInstance(generated);
        generated.getField("target").set(object, target);
        return object;
    }
}
