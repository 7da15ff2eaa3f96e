package harness;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/** What the harness observes during the current case. A JVM runs one case at a time. */
final class Notes {
    private static final Set<String> notes = new TreeSet<>();
    private static final List<Throwable> failures = new ArrayList<>();

    private Notes() {}

    /** Records something that may explain a failure. */
    static synchronized void add(String note) {
        notes.add(note);
    }

    /** Fails the case without ending it, and returns how often that has happened. */
    static synchronized int fail(Throwable failure) {
        failures.add(failure);
        return failures.size();
    }

    /** Returns an error that ends the case. Kafka's retry loops catch most others, and would wait for their timeouts. */
    static Error abort(String reason) {
        add(reason);
        return new LinkageError(reason);
    }

    static synchronized List<String> takeNotes() {
        List<String> taken = List.copyOf(notes);
        notes.clear();
        return taken;
    }

    static synchronized List<Throwable> takeFailures() {
        List<Throwable> taken = new ArrayList<>(failures);
        failures.clear();
        return taken;
    }
}
