package harness;

import java.util.HashMap;
import java.util.Map;
import kafka.cluster.EndPoint;
import kafka.server.KafkaConfig;
import kafka.server.KafkaServer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.test.TestUtils;

/** The hooks for Streams 3.9, whose tests start ZooKeeper and a KafkaServer for each broker. */
final class Version {
    private static final String UTILS = "org.apache.kafka.streams.integration.utils.";
    /** A class has one cluster at a time. */
    private static final String KEY = "streams";

    private Version() {}

    static void prepareTests() {}

    static void replaceBrokers(String program) {
        Hooks.replaceClass("kafka.zk.EmbeddedZookeeper", constructor -> call -> call.method().equals("port") ? 0 : null);
        Hooks.replace("kafka.utils.TestUtils$", "createServer", call -> server(Cluster.of(KEY, program), call.arg(KafkaConfig.class)));
        Hooks.replace(UTILS + "EmbeddedKafkaCluster", "start", call -> {
            call.proceed();
            Cluster.of(KEY, program).launch();
            return null;
        });
        Hooks.replace(UTILS + "IntegrationTestUtils", "waitUntilMetadataIsPropagated", call -> {
            for (Node node : Cluster.of(KEY, program).nodes()) {
                TestUtils.waitForCondition(() -> hasLeader(node, call.arg(String.class), call.arg(Integer.class)), "no leader");
            }
            return null;
        });
    }

    private static boolean hasLeader(Node node, String name, int index) throws Exception {
        var topic = node.metadata().topics().find(name);
        return topic != null && topic.partitions().stream().anyMatch(p -> p.partitionIndex() == index && p.leaderId() >= 0);
    }

    private static KafkaServer server(Cluster cluster, KafkaConfig config) throws Exception {
        Map<String, Object> settings = new HashMap<>(config.originals());
        // The tests write timestamps days ahead, which was allowed by default before Kafka 4.0.
        settings.putIfAbsent("log.message.timestamp.after.max.ms", Long.MAX_VALUE);
        Node node = cluster.add(config.brokerId(), settings);
        cluster.start(node);
        return Stubs.of(KafkaServer.class, call -> switch (call.method()) {
            case "advertisedListeners" -> node.settings.ports.entrySet().stream().map(Version::endpoint).toList();
            case "zkClient" -> Stubs.of(call.returns(), inner -> zooKeeper(cluster, inner));
            case "shutdown", "awaitShutdown" -> {
                cluster.close();
                yield null;
            }
            default -> throw call.reachesIntoJvm();
        });
    }

    private static EndPoint endpoint(Map.Entry<String, Integer> port) {
        return new EndPoint("localhost", port.getValue(), new ListenerName(port.getKey()), SecurityProtocol.forName(port.getKey()));
    }

    private static Object zooKeeper(Cluster cluster, Call call) throws Exception {
        return switch (call.method()) {
            case "getAllTopicsInCluster" -> cluster.anyNode().metadata().topics().stream().map(topic -> topic.name()).toList();
            case "getAllTopicsInCluster$default$1" -> false;
            case "getEntityConfigs" -> cluster.configs(new ConfigResource(ConfigResource.Type.TOPIC, call.arg(1, String.class)), false);
            default -> throw call.reachesIntoJvm();
        };
    }
}
