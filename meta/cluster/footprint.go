package cluster

import "millrace/engine/model"

// The approximate memory in bytes. A topic and a partition take theirs on every node, and an empty replica on the node that hosts it.
const (
	topicBytes     = 1000
	partitionBytes = 100
	ReplicaBytes   = 2500
)

// Footprint is the memory that topics take on the nodes, or by how much a command changes that.
type Footprint struct {
	shared   int64           // The bytes of metadata, which every node holds.
	replicas map[int32]int64 // The number of replicas, by node.
	restored map[int32]int64 // The part of replicas that replaces replicas outside their ISR.
}

// On returns the bytes on a node.
func (f *Footprint) On(nodeID int32) int64 { return f.shared + f.replicas[nodeID]*ReplicaBytes }

// Demand returns what a growth needs on a node. Headroom serves the replicas that restore redundancy, and the metadata of other
// nodes' partitions, so that one full node does not stop all creations.
func (f *Footprint) Demand(nodeID int32) Demand {
	if f.replicas[nodeID] <= 0 {
		return Demand{HeadroomBytes: f.On(nodeID)}
	}
	restored := f.restored[nodeID] * ReplicaBytes
	return Demand{Bytes: f.On(nodeID) - restored, HeadroomBytes: restored}
}

// AddMove adds the new replicas of one reassignment. Those that leave take their memory until it completes. replicas and isr are the
// partition's before the move, and to is its target. One new replica counts as restored for each that leaves from outside the ISR.
func (f *Footprint) AddMove(replicas, isr, to []int32) {
	if f.replicas == nil {
		f.replicas = map[int32]int64{}
	}
	if f.restored == nil {
		f.restored = map[int32]int64{}
	}

	leaving := without(replicas, to...)
	outOfSync := len(without(leaving, isr...))
	for at, id := range without(to, replicas...) {
		f.replicas[id]++
		if at < outOfSync {
			f.restored[id]++
		}
	}
}

// add counts a topic if sign is 1, and subtracts it if sign is -1. t may be nil.
func (f *Footprint) add(t *Topic, sign int64) {
	if t == nil {
		return
	}
	if f.replicas == nil {
		f.replicas = map[int32]int64{}
	}

	f.shared += sign * (topicBytes + int64(len(t.Partitions))*partitionBytes)
	for i := range t.Partitions {
		for _, id := range t.Partitions[i].Replicas {
			f.replicas[id] += sign
		}
	}
}

// Footprint returns the memory that all topics take. It visits every partition.
func (i *Image) Footprint() *Footprint {
	f := new(Footprint)
	for t := range i.Topics {
		f.add(t, 1)
	}
	return f
}

// FootprintMax returns, at no cost, an upper bound of the Footprint on any node.
func (i *Image) FootprintMax() int64 {
	return int64(i.TopicCount())*topicBytes + int64(i.PartitionCount())*(partitionBytes+ReplicaBytes)
}

// Growth returns by how much a command would change the Footprint. It tries the command on a transaction that it discards. Deleted
// topics, and replicas that a move will remove, are not subtracted.
func (i *Image) Growth(command Command) *Footprint {
	t := newTransaction(i)
	f := new(Footprint)
	if c, creates := command.(CreateTopics); creates {
		t.dry = true
		for _, result := range c.run(t) {
			f.add(result.Topic, 1)
		}
		return f
	}

	command.apply(t)
	if c, moves := command.(ReassignPartitions); moves {
		moved := map[model.ShardID]bool{}
		for _, r := range c.Reassignments {
			if topic, old := i.Partition(r.ID); old != nil && !moved[r.ID] {
				moved[r.ID] = true
				next := &t.topicByName(topic.Name).Partitions[r.ID.Partition]
				// A partition that the command names twice keeps the replicas of both moves for now.
				f.AddMove(old.Replicas, old.ISR, union(next.Target(), without(next.Replicas, old.Replicas...)))
			}
		}
		return f
	}

	// A topic may change several times, so its state before the first change is compared with its final state.
	seen := map[string]bool{}
	for _, change := range t.delta.Topics {
		if change.New != nil && !seen[change.New.Name] {
			seen[change.New.Name] = true
			f.add(change.Old, -1)
			f.add(t.topicByName(change.New.Name), 1)
		}
	}
	return f
}
