package harness;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kafka.cluster.Partition;
import org.apache.kafka.clients.admin.DescribeProducersOptions;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsTopic;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;

/** Answers for a broker's replica manager and log manager, and for their partitions and logs, by requests to the node. */
record ReplicasStandIn(Cluster cluster, Node node) implements Call.Handler {
    @Override
    public Object answer(Call call) throws Exception {
        return switch (call.method()) {
            case "onlinePartition", "getPartitionOrException" -> partition(call.arg(TopicPartition.class));
            case "getLog", "localLog", "localLogOrException" -> log(call.arg(TopicPartition.class));
            case "logManager" -> Stubs.of(call.returns(), this);
            case "liveLogDirs" -> {
                if (node.wanted) {
                    throw call.reachesIntoJvm();
                }
                yield node.markedDirs();
            }
            case "metadataCache" -> Stubs.of(call.returns(), new MetadataStandIn(cluster, node));
            case "getLog$default$2" -> false;
            default -> throw call.reachesIntoJvm();
        };
    }

    /** Returns null unless the node has a replica. */
    private MetadataResponsePartition state(TopicPartition id) throws IOException {
        var topic = node.running() ? node.metadata().topics().find(id.topic()) : null;
        return topic == null ? null : topic.partitions().stream()
            .filter(state -> state.partitionIndex() == id.partition() && state.replicaNodes().contains(node.id)).findFirst().orElse(null);
    }

    private Object partition(TopicPartition id) throws Exception {
        return state(id) == null ? null : Stubs.of(Partition.class, call -> switch (call.method()) {
            case "log", "localLogOrException" -> log(id);
            case "leaderLogIfLocal" -> state(id).leaderId() == node.id ? log(id) : null;
            case "leaderIdIfLocal" -> state(id).leaderId() == node.id ? node.id : null;
            case "isLeader" -> state(id).leaderId() == node.id;
            case "getLeaderEpoch" -> state(id).leaderEpoch();
            case "leaderReplicaIdOpt" -> state(id).leaderId() < 0 ? null : state(id).leaderId();
            case "inSyncReplicaIds" -> state(id).isrNodes();
            default -> throw call.reachesIntoJvm();
        });
    }

    private Object log(TopicPartition id) throws Exception {
        return state(id) == null ? null : Stubs.of(Version.logClass(), call -> switch (call.method()) {
            case "logStartOffset" -> offset(id, ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.EARLIEST_TIMESTAMP);
            case "logEndOffset" -> offset(id, ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
            case "highWatermark" -> {
                if (state(id).leaderId() != node.id) {
                    throw call.reachesIntoJvm();
                }
                yield offset(id, ListOffsetsRequest.CONSUMER_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
            }
            case "producerStateManager" -> Stubs.of(call.returns(), inner -> switch (inner.method()) {
                case "activeProducers" -> producers(id);
                default -> throw inner.reachesIntoJvm();
            });
            case "topicId" -> node.metadata().topics().find(id.topic()).topicId();
            case "config" -> new LogConfig(cluster.configs(new ConfigResource(ConfigResource.Type.TOPIC, id.topic()), true));
            default -> throw call.reachesIntoJvm();
        });
    }

    private Map<Long, ProducerStateEntry> producers(TopicPartition id) throws Exception {
        Map<Long, ProducerStateEntry> entries = new HashMap<>();
        var options = new DescribeProducersOptions().brokerId(node.id);
        for (var producer : cluster.admin().describeProducers(List.of(id), options).partitionResult(id).get().activeProducers()) {
            entries.put(producer.producerId(), Stubs.of(ProducerStateEntry.class, call -> switch (call.method()) {
                case "producerId" -> producer.producerId();
                case "producerEpoch" -> (short) producer.producerEpoch();
                default -> throw call.reachesIntoJvm();
            }));
        }
        return entries;
    }

    private long offset(TopicPartition id, int replicaId, long timestamp) throws IOException {
        var partition = new ListOffsetsPartition().setPartitionIndex(id.partition()).setTimestamp(timestamp);
        var request = ListOffsetsRequest.Builder.forReplica((short) 7, replicaId)
            .setTargetTimes(List.of(new ListOffsetsTopic().setName(id.topic()).setPartitions(List.of(partition)))).build((short) 7);
        return ((ListOffsetsResponse) node.ask(request)).topics().get(0).partitions().get(0).offset();
    }
}
