package harness;

import java.util.Arrays;
import java.util.regex.Pattern;

/** Lets a case go on after a failed comparison, so that a difference of wording hides no other. The case still fails. */
final class Comparisons {
    private static final int FAILURES_MAX = 30;
    /** Kafka's helpers with such names catch the error and try again. */
    private static final Pattern RETRYING = Pattern.compile("(?i)retry|tryUntil|waitFor|waitUntil");

    private Comparisons() {}

    static void install() {
        Hooks.replace("org.junit.jupiter.api.AssertEquals", "failNotEqual", Comparisons::defer);
        Hooks.replace("org.junit.jupiter.api.AssertTrue", "failNotTrue", Comparisons::defer);
        Hooks.replace("org.junit.jupiter.api.AssertNull", "failNotNull", Comparisons::defer);
    }

    private static Object defer(Call call) throws Throwable {
        try {
            return call.proceed();
        } catch (AssertionError failure) {
            if (isCaught(failure) || Notes.fail(failure) >= FAILURES_MAX) {
                throw failure;
            }
            return null;
        }
    }

    private static boolean isCaught(AssertionError failure) {
        return !Thread.currentThread().getName().equals("main") || Arrays.stream(failure.getStackTrace()).anyMatch(frame ->
            frame.getClassName().endsWith(".AssertThrows")
                || frame.getClassName().contains("kafka.") && !frame.getMethodName().contains("test")
                    && RETRYING.matcher(frame.getMethodName()).find());
    }
}
