package cluster

// The approximate memory, in bytes, of a topic and a partition on every node, and of a replica without records on its own.
const (
	topicBytes     = 1000
	partitionBytes = 100
	ReplicaBytes   = 2500
)

// Footprint is the memory that topics take on the nodes, or by how much a command changes that.
type Footprint struct {
	shared   int64
	replicas map[int32]int64
}

// On returns the bytes on a node.
func (f *Footprint) On(nodeID int32) int64 { return f.shared + f.replicas[nodeID]*ReplicaBytes }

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

// Footprint visits all partitions.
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

// Growth returns by how much a command would change the Footprint.
func (i *Image) Growth(command Command) *Footprint {
	t, f := newTransaction(i), new(Footprint)
	if c, creates := command.(CreateTopics); creates {
		t.dry = true
		for _, result := range c.run(t) {
			f.add(result.Topic, 1)
		}
		return f
	}
	command.apply(t)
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
