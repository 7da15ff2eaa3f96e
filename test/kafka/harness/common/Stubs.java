package harness;

import java.lang.reflect.Method;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import scala.jdk.javaapi.CollectionConverters;

/** Objects of Kafka's classes whose methods the harness answers. Mockito and Byte Buddy take seconds for classes of this size. */
final class Stubs {
    private static final Map<Class<?>, Subclass> subclasses = new ConcurrentHashMap<>();

    private Stubs() {}

    static <T> T of(Class<T> type, Call.Handler handler) throws ReflectiveOperationException {
        return type.cast(subclasses.computeIfAbsent(type, Subclass::new).instantiate((index, args) -> {
            Method method = subclasses.get(type).methods.get(index);
            if (method.getName().equals("toString")) {
                return "stub of " + type.getSimpleName();
            }
            Call call = new Call(type.getSimpleName(), method.getName(), method.getReturnType(), null, args, null);
            return convert(handler.answer(call), call.returns());
        }));
    }

    /** Wraps a plain value as a method declares it, which is with Scala's types in one version and Java's in the next. */
    static Object convert(Object value, Class<?> type) {
        if (type.isInstance(value)) {
            return value;
        } else if (type == Optional.class) {
            return Optional.ofNullable(value);
        } else if (type == scala.Option.class) {
            return scala.Option.apply(value);
        } else if (type == Set.class && value instanceof Collection<?> items) {
            return new HashSet<>(items);
        } else if (type.getName().startsWith("scala.collection.") && value instanceof Collection<?> items) {
            var list = CollectionConverters.asScala(List.<Object>copyOf(items)).toList();
            return type.getName().endsWith("Set") ? list.toSet() : list;
        } else if (type == Properties.class && value instanceof Map<?, ?> map) {
            Properties properties = new Properties();
            properties.putAll(map);
            return properties;
        }
        return value;
    }

    /** Returns the elements of a collection of Java or Scala. */
    static Collection<?> elements(Object collection) {
        return collection instanceof Collection<?> items
            ? items : CollectionConverters.asJavaCollection((scala.collection.Iterable<?>) collection);
    }
}
