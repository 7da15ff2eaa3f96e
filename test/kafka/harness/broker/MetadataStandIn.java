package harness;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.metadata.PartitionRecord;
import org.apache.kafka.common.metadata.RegisterBrokerRecord;
import org.apache.kafka.common.metadata.TopicRecord;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.server.common.MetadataVersion;

/** Answers for a broker's metadata cache. Each call goes to one of Kafka's own caches, filled from the node's Metadata response. */
record MetadataStandIn(Cluster cluster, Node node) implements Call.Handler {
    @Override
    public Object answer(Call call) throws Throwable {
        return switch (call.method()) {
            case "topicConfig" -> cluster.configs(new ConfigResource(ConfigResource.Type.TOPIC, call.arg(String.class)), false);
            case "config" -> cluster.configs(call.arg(ConfigResource.class), false);
            case "features", "metadataVersion", "getAliveBrokerEpoch" -> throw call.reachesIntoJvm();
            default -> forward(call, Version.metadataCache(node.id, image((node.running() ? node : cluster.anyNode()).metadata())));
        };
    }

    private static Object forward(Call call, Object cache) throws Throwable {
        if (call.method().equals("currentImage")) {
            Notes.add("reads a metadata image, which has only brokers and topics");
        }
        Method stubbed = Arrays.stream(cache.getClass().getMethods())
            .filter(method -> method.getName().equals(call.method()) && accepts(method, call.args())).findFirst().orElseThrow();
        try {
            return stubbed.invoke(cache, call.args());
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    /** The overloads of the cache differ in their number of parameters, or in the first one. */
    private static boolean accepts(Method method, Object[] args) {
        Class<?>[] types = method.getParameterTypes();
        return types.length == args.length && (args.length == 0 || types[0].isPrimitive() || types[0].isInstance(args[0]));
    }

    private MetadataImage image(MetadataResponseData metadata) {
        MetadataDelta delta = new MetadataDelta.Builder().setImage(MetadataImage.EMPTY).build();
        short level = MetadataVersion.LATEST_PRODUCTION.featureLevel();
        delta.replay(new FeatureLevelRecord().setName(MetadataVersion.FEATURE_NAME).setFeatureLevel(level));
        for (Node member : cluster.nodes()) {
            var listed = metadata.brokers().find(member.id);
            var broker = new RegisterBrokerRecord().setBrokerId(member.id).setFenced(listed == null);
            member.settings.ports.forEach((listener, port) ->
                broker.endPoints().add(new RegisterBrokerRecord.BrokerEndpoint().setName(listener).setHost("localhost").setPort(port)));
            delta.replay(broker.setRack(listed == null ? null : listed.rack()));
        }
        for (var topic : metadata.topics()) {
            delta.replay(new TopicRecord().setName(topic.name()).setTopicId(topic.topicId()));
            for (var partition : topic.partitions()) {
                delta.replay(new PartitionRecord().setTopicId(topic.topicId()).setPartitionId(partition.partitionIndex())
                    .setReplicas(partition.replicaNodes()).setIsr(partition.isrNodes())
                    .setLeader(partition.leaderId()).setLeaderEpoch(partition.leaderEpoch()));
            }
        }
        return delta.apply(MetadataProvenance.EMPTY);
    }
}
