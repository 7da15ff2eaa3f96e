package harness;

import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.ToIntBiFunction;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Three further nodes that vote and get no replicas. They stand in for Kafka's separate controllers in the cases that stop most
 * brokers. Other cases do without, since clients see these nodes as brokers.
 */
final class Quorum {
    private static final String CASES =
        ".*\\.(UncleanLeaderElectionTest#.*|EligibleLeaderReplicasIntegrationTest#.*|PlaintextAdminIntegrationTest#testElectUnclean.*)";
    private static final int FIRST_ID = 9001;
    private static volatile boolean needed;

    /** Notes whether the case that begins needs these nodes. */
    static final TestExecutionListener LISTENER = new TestExecutionListener() {
        @Override
        public void executionStarted(TestIdentifier test) {
            if (test.getSource().orElse(null) instanceof MethodSource method) {
                needed = (method.getClassName() + "#" + method.getMethodName()).matches(CASES);
            }
        }
    };

    private Quorum() {}

    /**
     * Returns the nodes for a new cluster, or none. They get the listeners of {@code broker}, since one of them coordinates the groups.
     * {@code port} gives the port of a node's listener.
     */
    static List<Node> create(Map<String, ?> broker, Map<String, Object> controllerSettings, ToIntBiFunction<Integer, String> port)
        throws IOException {
        List<Node> nodes = new ArrayList<>();
        for (int i = 0; needed && i < 3; i++) {
            int id = FIRST_ID + i;
            Map<String, Object> own = new HashMap<>(broker);
            own.put("listeners", Settings.text(broker.get("listeners")).replaceAll(":[0-9]+", ":0"));
            own.remove("log.dir");
            own.put("log.dirs", Files.createTempDirectory("quorum").toString());
            own.put("cordoned.log.dirs", "*");
            Node node = new Node(id, new Settings(id, own, controllerSettings, listener -> port.applyAsInt(id, listener)));
            node.settings.values.put("millrace.admin.listen", "127.0.0.1:" + port.applyAsInt(id, "admin"));
            node.wanted = true;
            nodes.add(node);
        }
        return nodes;
    }

    /** Returns how many unclean elections the nodes have made. */
    static long uncleanElections(List<Node> nodes) throws IOException {
        long sum = 0;
        for (Node node : nodes) {
            try (var metrics = URI.create("http://" + node.settings.values.get("millrace.admin.listen") + "/metrics").toURL().openStream()) {
                sum += new String(metrics.readAllBytes(), StandardCharsets.UTF_8).lines()
                    .filter(line -> line.startsWith("millrace_cluster_unclean_elections_total"))
                    .mapToLong(line -> Long.parseLong(line.substring(line.lastIndexOf(' ') + 1))).sum();
            }
        }
        return sum;
    }
}
