package harness;

import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.MetadataVersion;

/** Answers for a ControllerServer. It has no process: its settings go to all nodes, and any of them answers its questions. */
final class ControllerStandIn implements Call.Handler {
    private final SharedStandIn shared;
    private final Cluster cluster;

    ControllerStandIn(Call constructor) {
        shared = Hooks.standIn(constructor.args()[0], SharedStandIn.class);
        cluster = shared.cluster;
        cluster.controllerSettings.putAll(shared.config.originals());
        BootstrapMetadata bootstrap = constructor.arg(BootstrapMetadata.class);
        noteLowerFeatures(bootstrap);
        addUsers(bootstrap);
    }

    static Cluster cluster(Object controller) {
        return Hooks.standIn(controller, ControllerStandIn.class).cluster;
    }

    private static void noteLowerFeatures(BootstrapMetadata bootstrap) {
        if (bootstrap.metadataVersion().isLessThan(MetadataVersion.LATEST_PRODUCTION)) {
            Notes.add("lower feature level: metadata.version=" + bootstrap.metadataVersion());
        }
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            short level = bootstrap.featureLevel(feature.featureName());
            if (feature != Feature.KRAFT_VERSION && level < feature.defaultLevel(MetadataVersion.LATEST_PRODUCTION)) {
                Notes.add("lower feature level: " + feature.featureName() + "=" + level);
            }
        }
    }

    private void addUsers(BootstrapMetadata bootstrap) {
        Base64.Encoder base64 = Base64.getEncoder();
        List<String> users = new ArrayList<>();
        for (var record : bootstrap.records()) {
            if (record.message() instanceof UserScramCredentialRecord user) {
                users.add(String.join(":", user.name(), ScramMechanism.fromType(user.mechanism()).mechanismName(),
                    Integer.toString(user.iterations()), base64.encodeToString(user.salt()),
                    base64.encodeToString(user.storedKey()), base64.encodeToString(user.serverKey())));
            }
        }
        if (!users.isEmpty()) {
            cluster.controllerSettings.put("millrace.bootstrap.users", String.join(",", users));
        }
    }

    @Override
    public Object answer(Call call) throws Exception {
        return switch (call.method()) {
            case "startup", "awaitShutdown" -> null;
            case "shutdown" -> {
                if (!cluster.closed() && !TestKit.isTearingDown()) {
                    throw Notes.abort("stops a controller");
                }
                cluster.close();
                yield null;
            }
            case "config" -> shared.config;
            case "sharedServer" -> shared.server;
            case "clusterId" -> cluster.anyNode().metadata().clusterId();
            // QuorumTestHarness puts this port into the brokers' list of voters, which is not used.
            case "socketServerFirstBoundPortFuture" -> CompletableFuture.completedFuture(1);
            case "socketServer" -> Stubs.of(call.returns(), this::socketServer);
            case "controller" -> Stubs.of(call.returns(), this::controller);
            case "authorizer", "authorizerPlugin" -> AuthorizerStandIn.of(cluster, shared.config);
            case "metadataCache" -> Stubs.of(call.returns(), new MetadataStandIn(cluster, cluster.anyNode()));
            default -> throw call.reachesIntoJvm();
        };
    }

    private Object socketServer(Call call) throws Exception {
        return switch (call.method()) {
            case "boundPort" -> {
                Notes.add("sends a controller's requests to a broker");
                yield cluster.anyNode().settings.ports.values().iterator().next();
            }
            case "config" -> shared.config;
            default -> throw call.reachesIntoJvm();
        };
    }

    private Object controller(Call call) throws Exception {
        return switch (call.method()) {
            case "waitForReadyBrokers" -> {
                cluster.launch();
                yield CompletableFuture.completedFuture(null);
            }
            case "isActive" -> true;
            case "findAllTopicIds" -> topicIds(id -> id);
            case "findTopicIds" -> topicIds(ResultOrError::of);
            default -> throw call.reachesIntoJvm();
        };
    }

    private Object topicIds(Function<Uuid, Object> wrap) throws Exception {
        Map<String, Object> ids = new HashMap<>();
        cluster.anyNode().metadata().topics().forEach(topic -> ids.put(topic.name(), wrap.apply(topic.topicId())));
        return CompletableFuture.completedFuture(ids);
    }
}
