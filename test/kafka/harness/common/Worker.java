package harness;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.slf4j.LoggerFactory;

/**
 * Runs the test classes that the driver names on standard input, one at a time, since tests change the JVM's output, JAAS
 * configuration and exit procedure. Events go to descriptor 3. worker.go has the other side.
 */
public final class Worker {
    /** More threads than this after a class are clients that a failed case has left running. */
    private static final int THREADS_MAX = 40;

    private final ObjectMapper json = new ObjectMapper();
    private final PrintStream events = new PrintStream(new FileOutputStream("/proc/self/fd/3"), true, StandardCharsets.UTF_8);
    // The jars bring filters and listeners for Kafka's own build, which would leave out the cases that it calls flaky.
    private final Launcher launcher = LauncherFactory.create(LauncherConfig.builder()
        .enablePostDiscoveryFilterAutoRegistration(false).enableTestExecutionListenerAutoRegistration(false).build());

    /** A class, a pattern for the methods to run, and the file for their output. */
    record Job(String className, String methods, String log) {}

    private Worker() throws IOException {}

    public static void main(String[] args) throws IOException {
        Worker worker = new Worker();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            worker.run(worker.json.readValue(line, Job.class));
        }
        Runtime.getRuntime().halt(0);
    }

    private void run(Job job) throws IOException {
        Properties properties = (Properties) System.getProperties().clone();
        Log.CURRENT.switchTo(job.log());
        List<MethodSource> methods = discover(job.className()).stream().filter(m -> m.getMethodName().matches(job.methods())).toList();
        List<String> names = methods.stream().map(MethodSource::getMethodName).distinct().toList();
        LoggerFactory.getLogger(Worker.class); // The first logger fixes where all write.
        send(Map.of("event", "plan", "methods", names));
        launcher.execute(request(methods.stream().map(m -> DiscoverySelectors.selectMethod(m.getJavaClass(), m.getJavaMethod())).toList()),
            Quorum.LISTENER, new Reporter(names, this::send));
        Cluster.closeAll();
        // Only a failed case leaves a cluster open, and what is wrong with that must not count against the next class.
        Notes.takeFailures().forEach(failure -> failure.printStackTrace(Log.CURRENT));
        Notes.takeNotes();
        Hooks.forgetStandIns();
        System.setProperties(properties);
        send(Map.of("event", "done", "spoiled", Thread.activeCount() > THREADS_MAX));
    }

    /** Lists the test methods of a class. If some of them ask for a cluster, the others are unit tests, and are left out. */
    private List<MethodSource> discover(String className) {
        TestPlan plan = launcher.discover(request(List.of(DiscoverySelectors.selectClass(className))));
        List<MethodSource> all = plan.getRoots().stream().flatMap(root -> plan.getDescendants(root).stream())
            .flatMap(test -> test.getSource().stream()).filter(MethodSource.class::isInstance).map(MethodSource.class::cast)
            .filter(method -> method.getClassName().equals(className)).toList();
        List<MethodSource> withCluster = all.stream().filter(method -> asksForCluster(method.getJavaMethod())).toList();
        return withCluster.isEmpty() ? all : withCluster;
    }

    static boolean asksForCluster(Method test) {
        return Arrays.stream(test.getAnnotations()).anyMatch(mark -> mark.annotationType().getSimpleName().startsWith("Cluster"));
    }

    private static LauncherDiscoveryRequest request(List<? extends DiscoverySelector> selectors) {
        return LauncherDiscoveryRequestBuilder.request().selectors(selectors)
            .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled") // The driver limits each case.
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true").build();
    }

    private void send(Map<String, Object> event) {
        try {
            events.println(json.writeValueAsString(event));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
