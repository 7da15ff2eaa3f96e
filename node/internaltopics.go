package node

import (
	"millrace/access/acl"
	"millrace/meta/cluster"
)

// OffsetsTopic is where Kafka keeps committed offsets. Here they are part of the cluster state, and a client that asks for
// the topic gets an empty, read-only stand-in.
const OffsetsTopic = "__consumer_offsets"

// internalIDPrefix begins the id of the stand-in. The name cannot identify it, because users may own a topic of that name.
const internalIDPrefix = "internal"

// IsInternal reports whether t is the stand-in for OffsetsTopic.
func IsInternal(t *cluster.Topic) bool {
	return t.Name == OffsetsTopic && string(t.ID[:len(internalIDPrefix)]) == internalIDPrefix
}

// CheckWritable refuses producers the topics that the broker keeps for itself. Without MQTT, its names are anybody's.
func (n *Node) CheckWritable(t *cluster.Topic) error {
	switch {
	case IsInternal(t):
		return ErrInternalTopic
	case len(n.Config.MQTT.Listeners) > 0 && (t.Name == acl.MQTTRetainedTopic || t.Name == acl.MQTTSessionsTopic):
		return ErrMQTTTopic
	}
	return nil
}

// AutoTopic is NewTopic for a topic that is created because a client asked for its metadata.
func (n *Node) AutoTopic(name string) cluster.NewTopic {
	t := n.NewTopic(name)
	if name == OffsetsTopic {
		copy(t.ID[:], internalIDPrefix)
		t.Partitions, t.ReplicationFactor = 1, int16(min(3, n.placeable()))
	}
	return t
}

// placeable counts the brokers that take new partitions.
func (n *Node) placeable() (count int) {
	for _, b := range n.Image().Brokers() {
		if !b.Cordoned {
			count++
		}
	}
	return count
}
