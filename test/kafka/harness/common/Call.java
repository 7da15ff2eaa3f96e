package harness;

import java.lang.invoke.MethodHandle;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** An intercepted call. {@code self} is null for a static method, {@code original} for a constructor, and both for a stub. */
record Call(String owner, String method, Class<?> returns, Object self, Object[] args, MethodHandle original) {
    /** Answers calls in place of Kafka's code. The result is converted to the declared type by {@link Stubs#convert}. */
    interface Handler {
        Object answer(Call call) throws Throwable;
    }

    <T> T arg(int index, Class<T> type) {
        return type.cast(args[index]);
    }

    /** Finds an argument whose position differs between versions of Kafka. */
    <T> T arg(Class<T> type) {
        return Arrays.stream(args).filter(type::isInstance).map(type::cast).findFirst().orElseThrow();
    }

    /** Runs Kafka's own code. */
    Object proceed() throws Throwable {
        List<Object> all = new ArrayList<>(Arrays.asList(args));
        if (self != null) {
            all.add(0, self);
        }
        return original.invokeWithArguments(all);
    }

    /** The error for a call that no request to a broker can answer. */
    Error reachesIntoJvm() {
        return Notes.abort("reaches into the JVM: " + owner + "." + method);
    }
}
