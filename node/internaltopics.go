package node

import (
	"fmt"
	"maps"
	"strconv"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// OffsetsTopic is where Kafka keeps committed offsets. Here they are part of the cluster state, and a client that asks for
// the topic gets a read-only stand-in, which is empty unless config.FillOffsetsTopic is on.
const OffsetsTopic = "__consumer_offsets"

// TransactionStateTopic is where Kafka keeps transactions. They are part of the cluster state too, so a client that creates the
// topic gets a read-only stand-in that stays empty.
const TransactionStateTopic = "__transaction_state"

// ShareStateTopic stores the acknowledgements of share groups, in ShareStatePartitions partitions. That many nodes or event
// loops can each write to a partition of their own.
const (
	ShareStateTopic      = "__share_group_state"
	ShareStatePartitions = 8
	// shareStateSegmentBytes limits the active segment, which is not compacted and which a new leader has to read in full.
	shareStateSegmentBytes = "16777216"
)

// internalIDPrefix is the prefix of the topic ids of the internal topics. The names alone cannot identify them, because earlier
// releases let users create ordinary topics with those names.
const internalIDPrefix = "internal"

// IsInternal reports whether t is ShareStateTopic, or the stand-in for OffsetsTopic or TransactionStateTopic.
func IsInternal(t *cluster.Topic) bool {
	return hasInternalName(t.Name) && hasInternalID(t.ID)
}

func hasInternalName(name string) bool {
	return name == OffsetsTopic || name == ShareStateTopic || name == TransactionStateTopic
}

func hasInternalID(id model.TopicID) bool {
	return string(id[:len(internalIDPrefix)]) == internalIDPrefix
}

// CheckStaticOffsetsTopic refuses config.FillOffsetsTopic in a broker's static settings while an ordinary topic is named
// OffsetsTopic.
func CheckStaticOffsetsTopic(image *cluster.Image, static *config.Broker) error {
	if !config.NewResolver(static, nil, nil).FillsOffsetsTopic() {
		return nil
	}
	return CheckOffsetsTopic(image)
}

// CheckOffsetsTopic returns an error if config.FillOffsetsTopic cannot take effect.
func CheckOffsetsTopic(image *cluster.Image) error {
	if t := image.TopicByName([]byte(OffsetsTopic)); t != nil && !IsInternal(t) {
		return fmt.Errorf("%s is refused: %s is an ordinary topic here, whose records stay untouched; "+
			"leave the setting out, or first delete that topic", config.FillOffsetsTopic, OffsetsTopic)
	}
	return nil
}

// CheckWritable returns an error if producers may not write to t, because it is a mirror topic or one of the broker's internal
// topics. The MQTT state topics count as internal only if MQTT is enabled.
func (n *Node) CheckWritable(t *cluster.Topic) error {
	switch {
	case IsInternal(t) && t.Name == ShareStateTopic:
		return ErrShareStateTopic
	case t.Mirroring():
		return ErrMirrorTopic
	case IsInternal(t):
		return ErrInternalTopic
	case len(n.Config.MQTT.Listeners) > 0 && isMQTTState(t.Name):
		return ErrMQTTTopic
	}
	return nil
}

// CheckClaims refuses configs that map MQTT topic names to one of the broker's internal topics, which accept no messages.
func CheckClaims(topic string, configs map[string]string) error {
	if configs[config.MQTTTopics] != "" && IsOwnTopic(topic) {
		return fmt.Errorf("topic %s is the broker's own and cannot claim MQTT names: set %s on another topic", topic, config.MQTTTopics)
	}
	return nil
}

// IsOwnTopic reports whether name is that of one of the broker's internal topics.
func IsOwnTopic(name string) bool {
	return hasInternalName(name) || isMQTTState(name)
}

func isMQTTState(topic string) bool {
	return topic == acl.MQTTRetainedTopic || topic == acl.MQTTSessionsTopic
}

// AutoTopic is NewTopic for a topic that a client names. The name of an internal topic gives that topic.
func (n *Node) AutoTopic(name string) cluster.NewTopic {
	t := n.NewTopic(name)
	switch {
	case name == OffsetsTopic, name == TransactionStateTopic:
		t.Partitions = 1
	case name == ShareStateTopic:
		t.Partitions = ShareStatePartitions
	case isMQTTState(name):
		t.ReplicationFactor = max(t.ReplicationFactor, n.mqttStateReplicas())
		return t
	default:
		return t
	}
	copy(t.ID[:], internalIDPrefix)
	t.ReplicationFactor = int16(min(3, n.placeable()))
	t.Configs = n.internalConfigs(&t)
	return t
}

// FitInternal completes an AutoTopic whose counts and configs a client has replaced. It returns an error if the topic is internal
// and has too few partitions for its purpose.
func (n *Node) FitInternal(t *cluster.NewTopic) error {
	configs := n.internalConfigs(t)
	if configs == nil {
		return nil
	}
	if max(int(t.Partitions), len(t.Assignments)) < ShareStatePartitions {
		return fmt.Errorf("%s needs at least %d partitions", t.Name, ShareStatePartitions)
	}
	maps.Copy(configs, t.Configs)
	t.Configs = configs
	return nil
}

// internalConfigs returns the configs of the internal ShareStateTopic, and nil for any other topic.
func (n *Node) internalConfigs(t *cluster.NewTopic) map[string]string {
	if t.Name != ShareStateTopic || !hasInternalID(t.ID) {
		return nil
	}
	configs := map[string]string{"cleanup.policy": "compact", "segment.bytes": shareStateSegmentBytes, "min.compaction.lag.ms": "0"}
	// A share group's topic may require more in-sync replicas than the default, and its acknowledgements must be as durable.
	if t.ReplicationFactor >= 3 || len(t.Assignments) > 0 && len(t.Assignments[0]) >= 3 {
		configs["min.insync.replicas"] = strconv.Itoa(max(2, n.Settings().Topic(nil).MinInsyncReplicas))
	}
	return configs
}

// OwnRef returns the reference by which the broker itself reads or writes a topic.
func (n *Node) OwnRef(id model.TopicID) TopicRef {
	return TopicRef{ID: id, ByID: true, Session: n.Access.Internal(), Operation: acl.Read}
}

// placeable counts the brokers that accept new partitions.
func (n *Node) placeable() (count int) {
	for _, b := range n.Image().Brokers() {
		if !b.Cordoned {
			count++
		}
	}
	return count
}
