package harness;

import kafka.server.KafkaConfig;
import org.apache.kafka.metadata.properties.MetaPropertiesEnsemble;

/** Answers for a SharedServer, from which a broker or a controller learns its settings and its cluster. */
final class SharedStandIn implements Call.Handler {
    final Object server;
    final KafkaConfig config;
    final Cluster cluster;
    private final MetaPropertiesEnsemble directories;

    SharedStandIn(Call constructor, String program) {
        server = constructor.self();
        config = constructor.arg(KafkaConfig.class);
        directories = constructor.arg(MetaPropertiesEnsemble.class);
        cluster = Cluster.of(directories.clusterId().orElseThrow(), program);
    }

    @Override
    public Object answer(Call call) throws Exception {
        return switch (call.method()) {
            case "metaPropsEnsemble" -> directories;
            case "brokerConfig", "controllerConfig", "sharedServerConfig" -> config;
            case "stopForBroker", "stopForController" -> null;
            case "clusterId" -> cluster.anyNode().metadata().clusterId();
            // Tests compare this offset to see whether a broker has caught up.
            case "loader" -> Stubs.of(call.returns(), inner -> switch (inner.method()) {
                case "lastAppliedOffset" -> Long.MAX_VALUE;
                default -> throw inner.reachesIntoJvm();
            });
            default -> throw call.reachesIntoJvm();
        };
    }
}
