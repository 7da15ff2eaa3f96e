package topicconfig

// Replica names the copy of a partition on one broker.
type Replica struct{ Partition, Broker int32 }

// ReplicaSet is an immutable set of a topic's replicas. A nil set is empty.
type ReplicaSet struct {
	All    bool
	Listed map[Replica]bool
}

// Has reports whether the broker's replica of the partition is in the set.
func (s *ReplicaSet) Has(partition, broker int32) bool {
	return s != nil && (s.All || s.Listed[Replica{Partition: partition, Broker: broker}])
}
