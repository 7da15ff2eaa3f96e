package harness;

import java.lang.invoke.MethodHandle;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** The table of the methods that {@link Agent} redirects. Entries take effect only for classes that are loaded later. */
public final class Hooks {
    /** Makes the stand-in for an object from the call of its constructor. */
    interface Factory {
        Call.Handler create(Call constructor) throws Exception;
    }

    private static final Map<String, Map<String, Call.Handler>> methods = new ConcurrentHashMap<>();
    private static final Map<String, Factory> factories = new ConcurrentHashMap<>();
    private static final Map<Object, Call.Handler> standIns = Collections.synchronizedMap(new IdentityHashMap<>());

    private Hooks() {}

    /** Redirects all overloads of a method. */
    static void replace(String className, String method, Call.Handler handler) {
        methods.computeIfAbsent(className, name -> new ConcurrentHashMap<>()).put(method, handler);
    }

    /** Makes methods without a result do nothing. */
    static void disable(String className, String... names) {
        for (String name : names) {
            replace(className, name, call -> null);
        }
    }

    /** Redirects the constructors and all instance methods of a class. */
    static void replaceClass(String className, Factory factory) {
        factories.put(className, factory);
    }

    /** Returns what answers for an object of a replaced class. */
    static <T> T standIn(Object object, Class<T> type) {
        return type.cast(standIns.get(object));
    }

    static void forgetStandIns() {
        standIns.clear();
    }

    static boolean touches(String className) {
        return methods.containsKey(className) || factories.containsKey(className);
    }

    static boolean redirects(String className, String method, boolean isStatic) {
        return factories.containsKey(className) ? !isStatic : methods.get(className).containsKey(method);
    }

    /** The body of every redirected method. */
    public static Object dispatch(String className, String method, MethodHandle original, Object self, Object[] args) throws Throwable {
        Class<?> returns = original == null ? void.class : original.type().returnType();
        Call call = new Call(className.substring(className.lastIndexOf('.') + 1), method, returns, self, args, original);
        Factory factory = factories.get(className);
        if (original == null) {
            standIns.put(self, factory.create(call));
            return null;
        }
        Call.Handler handler = factory == null ? methods.get(className).get(method) : standIns.get(self);
        return Stubs.convert(handler.answer(call), returns);
    }
}
