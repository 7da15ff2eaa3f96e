package harness;

import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.metadata.BrokerState;

/** Answers for a BrokerServer, by starting, stopping and asking a node. */
final class BrokerStandIn implements Call.Handler {
    final Cluster cluster;
    final Node node;
    private final SharedStandIn shared;
    private volatile BrokerState idleState = BrokerState.NOT_RUNNING;

    BrokerStandIn(Call constructor) {
        shared = Hooks.standIn(constructor.args()[0], SharedStandIn.class);
        cluster = shared.cluster;
        node = cluster.add(shared.config.nodeId(), shared.config.originals());
    }

    @Override
    public Object answer(Call call) throws Exception {
        switch (call.method()) {
            case "startup" -> cluster.start(node);
            case "shutdown" -> {
                cluster.stop(node);
                idleState = BrokerState.SHUTTING_DOWN; // Kafka's brokers stay in this state.
            }
            case "awaitShutdown" -> { }
            default -> {
                return describe(call);
            }
        }
        return null;
    }

    private Object describe(Call call) throws Exception {
        return switch (call.method()) {
            case "config" -> shared.config;
            case "sharedServer" -> shared.server;
            case "isShutdown" -> !node.wanted;
            case "time" -> Time.SYSTEM;
            default -> use(call);
        };
    }

    /** Answers the calls that need a running cluster. The broker's parts repeat some of its methods, so they come here too. */
    private Object use(Call call) throws Exception {
        cluster.launch();
        return switch (call.method()) {
            case "brokerState" -> node.wanted ? BrokerState.RUNNING : idleState;
            case "brokerId" -> node.id;
            case "clusterId" -> cluster.anyNode().metadata().clusterId();
            case "boundPort" -> port(call.arg(ListenerName.class));
            case "socketServer", "dataPlaneRequestProcessor", "lifecycleManager" -> Stubs.of(call.returns(), this::describe);
            case "initialUnfenceFuture" -> CompletableFuture.completedFuture(null);
            case "isConsumerGroupProtocolEnabled", "isShareGroupProtocolEnabled", "isStreamsGroupProtocolEnabled" -> true;
            case "metadataCache" -> Stubs.of(call.returns(), new MetadataStandIn(cluster, node));
            case "authorizer", "authorizerPlugin" -> AuthorizerStandIn.of(cluster, shared.config);
            case "replicaManager", "logManager" -> Stubs.of(call.returns(), new ReplicasStandIn(cluster, node));
            case "groupCoordinator", "transactionCoordinator", "shareCoordinator" -> Stubs.of(call.returns(), BrokerStandIn::coordinator);
            default -> throw call.reachesIntoJvm();
        };
    }

    private int port(ListenerName listener) {
        Integer port = node.settings.ports.get(listener.value().toUpperCase(Locale.ROOT));
        if (port == null) {
            throw new KafkaException("no listener " + listener);
        }
        return port;
    }

    /** Tests ask a coordinator for the configs of its internal topic, in order to create that. */
    private static Object coordinator(Call call) {
        if (!call.method().endsWith("TopicConfigs")) {
            throw call.reachesIntoJvm();
        }
        return Map.of("cleanup.policy", call.owner().startsWith("Share") ? "delete" : "compact");
    }
}
