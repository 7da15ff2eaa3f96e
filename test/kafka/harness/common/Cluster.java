package harness;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.common.requests.DescribeQuorumResponse;

/**
 * The millrace processes behind one of the tests' clusters. Tests start their brokers one by one, but a new cluster needs the list of
 * all founders, so the processes are launched at the first use.
 */
final class Cluster {
    private static final Duration START_TIMEOUT = Duration.ofSeconds(90);
    private static final Map<Object, Cluster> open = new ConcurrentHashMap<>();
    private static final AtomicInteger portsUsed = new AtomicInteger();

    /** Kafka's controllers have settings of their own, which every node gets. */
    final Map<String, Object> controllerSettings = new HashMap<>();
    private final String program;
    private final Map<Integer, Node> nodes = new ConcurrentSkipListMap<>();
    private final Map<String, Integer> ports = new HashMap<>();
    private final List<String> peers = new ArrayList<>();
    private Map<String, ?> lastBrokerSettings;
    private List<Node> quorum = List.of();
    private volatile boolean closed;
    private boolean formed;
    private boolean standalone;
    private Admin admin;

    private Cluster(String program) {
        this.program = program;
    }

    /** Returns the open cluster with that key, or a new one. */
    static Cluster of(Object key, String program) {
        return open.computeIfAbsent(key, unused -> new Cluster(program));
    }

    static void closeAll() {
        open.values().forEach(Cluster::close);
    }

    /** Adds a node, or replaces the one with that id, whose ports it keeps. */
    synchronized Node add(int id, Map<String, ?> settings) {
        lastBrokerSettings = settings;
        nodes.put(id, new Node(id, new Settings(id, settings, controllerSettings, listener -> port(id, listener))));
        return nodes.get(id);
    }

    /** The worker has its own network namespace, so all ports below the ephemeral range are free. */
    private int port(int id, String listener) {
        return ports.computeIfAbsent(id + " " + listener, unused -> 10_000 + portsUsed.getAndIncrement() % 20_000);
    }

    Collection<Node> nodes() {
        return nodes.values();
    }

    synchronized void start(Node node) throws IOException, InterruptedException {
        node.wanted = true;
        if (formed) {
            launch();
        }
    }

    synchronized void stop(Node node) throws IOException, InterruptedException {
        launch();
        node.stop(true);
        if (!closed && !hasMajority()) {
            Notes.add("stops half of the nodes or more");
        }
    }

    private boolean hasMajority() {
        return !quorum.isEmpty() || 2 * nodes().stream().filter(node -> node.wanted).count() > nodes.size();
    }

    /** Launches the nodes that the test has started, and waits until they serve. */
    synchronized void launch() throws IOException, InterruptedException {
        List<Node> starting = nodes().stream().filter(node -> node.wanted && !node.launched()).toList();
        if (closed || starting.isEmpty()) {
            return;
        }
        if (!formed) {
            launchQuorum();
        }
        boolean founding = !formed;
        if (founding) {
            standalone = nodes.size() == 1;
        } else if (standalone && nodes.size() > 1) {
            throw Notes.abort("adds a broker to a single one");
        }
        formed = true;
        starting.stream().map(this::peer).filter(peer -> !peers.contains(peer)).forEach(peers::add);
        for (Node node : starting) {
            node.launch(command(node));
        }
        // Without a majority no node gets ready, and the test is about to start the others.
        if (founding || hasMajority()) {
            awaitReady(nodes().stream().filter(node -> node.wanted).toList(), founding ? Math.min(starting.size(), 3) : 0);
        }
    }

    /** Founds the cluster with the nodes of a {@link Quorum}, if the case needs one, so that they have the votes. */
    private void launchQuorum() throws IOException, InterruptedException {
        quorum = Quorum.create(lastBrokerSettings, controllerSettings, this::port);
        formed = !quorum.isEmpty();
        quorum.stream().map(this::peer).forEach(peers::add);
        for (Node node : quorum) {
            node.launch(command(node));
        }
        awaitReady(quorum, quorum.size());
    }

    /** Returns how many unclean elections the open clusters have seen. */
    static long uncleanElections() throws IOException {
        return Quorum.uncleanElections(open.values().stream().flatMap(cluster -> cluster.quorum.stream()).toList());
    }

    private String peer(Node node) {
        return "127.0.0.1:" + port(node.id, "peer");
    }

    private List<String> command(Node node) {
        return standalone ? List.of(program, "serve")
            : List.of(program, "serve", "--cluster", String.join(",", peers), "--peer-listen", peer(node));
    }

    private void awaitReady(List<Node> wanted, int voters) throws IOException, InterruptedException {
        for (long deadline = System.nanoTime() + START_TIMEOUT.toNanos(); System.nanoTime() < deadline; Thread.sleep(50)) {
            for (Node node : wanted) {
                if (!node.running()) {
                    node.dropRefusedSettings();
                    node.launch(command(node));
                }
            }
            if (wanted.stream().allMatch(node -> isReady(node, wanted, voters))) {
                return;
            }
        }
        throw Notes.abort("the cluster is not ready after " + START_TIMEOUT.toSeconds() + " s");
    }

    /** A cluster of three survives the loss of a node only once all three vote. */
    private static boolean isReady(Node node, List<Node> wanted, int voters) {
        try {
            var brokers = node.metadata().brokers();
            if (!wanted.stream().allMatch(other -> brokers.find(other.id) != null)) {
                return false;
            } else if (voters < 3) {
                return true;
            }
            var request = DescribeQuorumRequest.singletonRequest(new TopicPartition("__cluster_metadata", 0));
            var quorum = ((DescribeQuorumResponse) node.ask(new DescribeQuorumRequest.Builder(request).build((short) 1))).data();
            return quorum.topics().stream().anyMatch(topic -> topic.partitions().get(0).currentVoters().size() >= voters);
        } catch (IOException notYet) {
            return false;
        }
    }

    Node anyNode() throws IOException, InterruptedException {
        launch();
        return Stream.concat(nodes().stream(), quorum.stream()).filter(Node::running).findFirst()
            .orElseThrow(() -> Notes.abort("uses a controller without brokers"));
    }

    /** Returns a client that may do everything. */
    synchronized Admin admin() throws IOException, InterruptedException {
        if (admin == null) {
            Map<String, Object> config = new HashMap<>(Map.of("metric.reporters", "", "enable.metrics.push", false));
            config.put("bootstrap.servers",
                nodes().stream().map(node -> "localhost:" + node.settings.harnessPort).collect(Collectors.joining(",")));
            String user = anyNode().settings.harnessUser;
            if (user != null) {
                config.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN",
                    "sasl.jaas.config", Settings.plainLogin("username=\"" + user + "\" password=\"" + Wire.PASSWORD + "\"")));
            }
            admin = Admin.create(config);
        }
        return admin;
    }

    /** Returns the configs of a resource: all that have a value, or only those that were set on it. */
    Map<String, String> configs(ConfigResource resource, boolean all) throws IOException, InterruptedException {
        String own = "DYNAMIC_" + (resource.isDefault() ? "DEFAULT" : resource.type().name());
        try {
            return admin().describeConfigs(List.of(resource)).all().get().get(resource).entries().stream()
                .filter(entry -> entry.value() != null && (all || entry.source().name().startsWith(own)))
                .collect(Collectors.toMap(ConfigEntry::name, ConfigEntry::value));
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnknownTopicOrPartitionException) {
                return Map.of();
            }
            throw new IOException(e);
        }
    }

    boolean closed() {
        return closed;
    }

    /** Kills all nodes at once. Stopped one by one, the last ones would wait for a quorum. */
    synchronized void close() {
        closed = true;
        open.values().remove(this);
        if (admin != null) {
            admin.close(Duration.ZERO);
            admin = null;
        }
        for (Node node : Stream.concat(nodes().stream(), quorum.stream()).toList()) {
            try {
                node.stop(false);
            } catch (IOException | InterruptedException e) {
                Notes.fail(e);
            }
        }
    }
}
