package harness;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.UniqueId;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Turns JUnit's callbacks into events for the driver: one when a case starts, and one with all cases of a method when that ends. */
final class Reporter implements TestExecutionListener {
    private static final int MESSAGE_CHARS_MAX = 2000;

    /** One invocation of a method. The index counts from 1, and is 0 if the method is not parameterized. */
    record Case(int index, String status, double seconds, List<String> errors, List<String> notes) {}

    private final Set<String> pending;
    private final Consumer<Map<String, Object>> events;
    private final List<Case> cases = new ArrayList<>();
    private String method = "";
    private long startNanos = System.nanoTime();

    Reporter(List<String> methods, Consumer<Map<String, Object>> events) {
        this.pending = new LinkedHashSet<>(methods);
        this.events = events;
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (test.getSource().orElse(null) instanceof MethodSource source) {
            if (!method.equals(source.getMethodName())) {
                cases.clear();
            }
            method = source.getMethodName();
            startNanos = System.nanoTime();
            Log.CURRENT.println("=== " + method + " " + test.getDisplayName());
            events.accept(Map.of("event", "start", "method", method));
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        executionStarted(test);
        executionFinished(test, TestExecutionResult.aborted(null));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Thread.interrupted(); // Some cases leave the flag set.
        boolean ofMethod = test.getSource().orElse(null) instanceof MethodSource;
        if (test.isTest() || result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
            cases.add(finish(test, result));
            if (!ofMethod) {
                reportClass();
            }
        }
        if (ofMethod && index(test) == 0) {
            report(method, cases);
        }
    }

    /** A failure to set up a class counts for every method that did not run, and one to tear it down for the last that did. */
    private void reportClass() {
        if (pending.isEmpty()) {
            report(method, cases);
        }
        for (String name : List.copyOf(pending)) {
            report(name, cases.subList(cases.size() - 1, cases.size()));
        }
    }

    private void report(String name, List<Case> results) {
        pending.remove(name);
        events.accept(Map.of("event", "result", "method", name, "cases", results));
    }

    private Case finish(TestIdentifier test, TestExecutionResult result) {
        List<Throwable> failures = Notes.takeFailures();
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            failures.add(result.getThrowable().orElseThrow());
        }
        failures.forEach(failure -> failure.printStackTrace(Log.CURRENT));
        String status = !failures.isEmpty() ? "failed" : result.getStatus() == TestExecutionResult.Status.ABORTED ? "skipped" : "passed";
        List<String> errors = failures.stream().map(Reporter::describe).distinct().toList();
        return new Case(index(test), status, (System.nanoTime() - startNanos) / 1_000_000 / 1e3, errors, Notes.takeNotes());
    }

    private static int index(TestIdentifier test) {
        UniqueId.Segment last = test.getUniqueIdObject().getLastSegment();
        return last.getValue().startsWith("#") ? Integer.parseInt(last.getValue().substring(1)) : 0;
    }

    /** Gives the line of the test, the message and the root cause. */
    private static String describe(Throwable failure) {
        String line = Arrays.stream(failure.getStackTrace()).filter(frame -> frame.getClassName().matches(".*kafka\\..*Test\\$?"))
            .findFirst().map(frame -> frame.getFileName() + ":" + frame.getLineNumber() + ": ").orElse("");
        Throwable cause = failure;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        String text = line + failure + (failure.toString().contains(cause.toString()) ? "" : "; caused by " + cause);
        return text.substring(0, Math.min(text.length(), MESSAGE_CHARS_MAX));
    }
}
