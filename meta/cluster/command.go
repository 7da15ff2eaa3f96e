package cluster

import (
	"time"

	"millrace/engine/model"
)

// RegisterBroker registers a broker or updates its registration. The first registration also sets the cluster ID.
type RegisterBroker struct {
	ClusterID   string // Must match the cluster's ID once that is set.
	NodeID      int32
	Rack        string
	Incarnation [16]byte
	Endpoints   []Endpoint
	Time        time.Time
}

// RegisterBrokerResult is the result of RegisterBroker.
type RegisterBrokerResult struct {
	Outcome
	Epoch int64
}

// NewTopic is a topic to create. The caller resolves defaults, so Partitions and ReplicationFactor are the actual numbers. If
// Assignments is given, both must be -1.
type NewTopic struct {
	Name              string
	ID                model.TopicID // random, chosen by the caller
	Partitions        int32
	ReplicationFactor int16
	Assignments       [][]int32 // Replicas of partition 0, 1, ...; nil for automatic placement.
	Planned           bool      // The proposer chose Assignments, so they are not pinned. It needs LevelHealing.
	Configs           map[string]string
}

// CreateTopics creates topics. There is one result per topic, in the same order.
type CreateTopics struct {
	Time   time.Time
	Topics []NewTopic
}

// CreateTopicResult is the result for one NewTopic.
type CreateTopicResult struct {
	Outcome
	Topic *Topic // The topic that was created (or would be, for Image.CheckCreateTopics); nil on failure.
}

// DeleteTopics deletes topics by ID. There is one result per topic, in the same order. Callers resolve names to IDs first, so
// that a topic re-created in the meantime is not deleted by mistake.
type DeleteTopics struct {
	IDs []model.TopicID
}

// NewPartitions asks for more partitions of one topic.
type NewPartitions struct {
	Topic       string
	Count       int32     // The new total number of partitions.
	Assignments [][]int32 // Replicas of the added partitions; nil for automatic placement.
	Planned     bool      // The proposer chose Assignments, so they are not pinned. It needs LevelHealing.
}

// CreatePartitions adds partitions; each topic has a result of its own, in the same order.
type CreatePartitions struct {
	Topics []NewPartitions
}

// ResourceKind is the kind of resource that configs belong to.
type ResourceKind uint8

// The kinds.
const (
	TopicResource ResourceKind = iota + 1
	BrokerResource
	GroupResource
)

// ResourceConfigs replaces all configs of one resource. Version is the version that the caller based the new configs on; the
// outcome is ErrConflict if they have changed since.
type ResourceConfigs struct {
	Kind    ResourceKind
	Name    string // The topic or group name.
	Broker  int32  // For BrokerResource: a broker ID, or AllBrokers for the cluster-wide defaults.
	Version uint64
	Configs map[string]string
}

// AlterConfigs replaces the configs of resources; each has a result of its own, in the same order.
type AlterConfigs struct {
	Resources []ResourceConfigs
}

// AllocateProducerIDs reserves a block of producer IDs, which are never handed out again.
type AllocateProducerIDs struct {
	Count int32
}

// AllocateProducerIDsResult is the result of AllocateProducerIDs. The block is [First, First+Count).
type AllocateProducerIDsResult struct {
	Outcome
	First int64
}

// RaiseLeaderEpochs raises leader epoch and partition epoch of every partition that the node leads.
type RaiseLeaderEpochs struct {
	NodeID int32
}

// RaiseLeaderEpochsResult is the result of RaiseLeaderEpochs.
type RaiseLeaderEpochsResult struct {
	Outcome
	Partitions int64
}
