package node

import "millrace/meta/cluster"

// ApplyTopic is where `millrace apply` records which resources it manages.
const ApplyTopic = "_millrace_apply"

// mqttStateSegmentBytes limits the active segment of the MQTT server's state topics, which is not compacted.
const mqttStateSegmentBytes = "67108864"

// MQTTStateConfigs returns the configs with which the MQTT server creates its state topics.
func MQTTStateConfigs() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.bytes": mqttStateSegmentBytes}
}

// ListedAsInternal reports whether metadata flags t as internal, so that tools such as MirrorMaker leave it alone. In a cluster
// without MQTT, a user's topic may have the name of a state topic. So a node without MQTT listeners also looks at the configs.
func (n *Node) ListedAsInternal(t *cluster.Topic) bool {
	return IsInternal(t) || t.Name == ApplyTopic ||
		isMQTTState(t.Name) && (len(n.Config.MQTT.Listeners) > 0 || t.Configs["segment.bytes"] == mqttStateSegmentBytes)
}

// mqttStateReplicas returns the least replication factor of the MQTT server's state topics. As for OffsetsTopic, it does not depend
// on default.replication.factor, which many of Kafka's files set to 1. Members that have yet to register count, since a device may
// connect as soon as the first node is ready.
func (n *Node) mqttStateReplicas() int16 {
	if !n.Clustered() {
		return 1
	}
	cordoned := len(n.Image().Brokers()) - n.placeable()
	return int16(min(3, len(n.Raft.Members())-cordoned))
}
