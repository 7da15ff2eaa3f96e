package cluster

import (
	"fmt"
	"slices"

	"millrace/meta/config"
)

// headroomFactor is how many times its budget a node may use, so that it can take over all replicas of a lost node of its size.
const headroomFactor = 2

// Room is a node's memory budget for partitions and its use, in bytes.
type Room struct {
	Limit int64 `json:"limit"`
	Used  int64 `json:"used"`
}

// Demand is the memory that a change needs on one node.
type Demand struct {
	Bytes         int64 // These must fit into the budget.
	HeadroomBytes int64 // These may exceed the budget, up to headroomFactor times its size.
}

// Total returns all bytes of the demand.
func (d Demand) Total() int64 { return d.Bytes + d.HeadroomBytes }

// Fits reports whether the node has memory for a demand.
func (r Room) Fits(d Demand) bool {
	limitNeeded, _, _ := r.needs(d)
	return limitNeeded <= r.Limit
}

// needs returns the smallest budget into which a demand fits. free and wanted are the bytes to report in a refusal: they refer to
// the budget, or to the budget with its headroom, whichever is the tighter bound.
func (r Room) needs(d Demand) (limitNeeded, free, wanted int64) {
	if d.Bytes > 0 {
		limitNeeded = r.Used + d.Bytes
		free = r.Limit - r.Used
		wanted = d.Bytes
	}

	withHeadroom := (r.Used + d.Total() + headroomFactor - 1) / headroomFactor
	if d.HeadroomBytes > 0 && withHeadroom > limitNeeded {
		limitNeeded = withHeadroom
		free = r.Limit*headroomFactor - r.Used
		wanted = d.Total()
	}
	return limitNeeded, free, wanted
}

// Refusal explains why a demand does not fit, or returns "".
func (r Room) Refusal(nodeID int32, d Demand) string {
	limitNeeded, free, wanted := r.needs(d)
	if limitNeeded <= r.Limit {
		return ""
	}

	return fmt.Sprintf("node %[1]d has memory for about %d more replicas, and this needs that of %d: ask for fewer partitions, "+
		"delete topics, add nodes, or raise its budget with `millrace config set broker %[1]d %[4]s=%d`",
		nodeID, max(free, 0)/ReplicaBytes, (wanted+ReplicaBytes-1)/ReplicaBytes, config.BudgetPartitions, limitNeeded)
}

// Avoiding returns the command with its new partitions placed on other nodes than the full ones, where that is possible.
func (c CreateTopics) Avoiding(i *Image, full []int32) CreateTopics {
	results := i.CheckCreateTopics(c)
	c.Topics = slices.Clone(c.Topics)
	for at, result := range results {
		topic := &c.Topics[at]
		if result.Failed() || topic.Assignments != nil {
			continue
		}
		topic.Assignments = i.placedAvoiding(result.Topic, 0, full)
		if topic.Assignments != nil {
			// Assignments require both counts to be -1. Planned keeps the partitions from being pinned as an operator's choice.
			topic.Partitions = -1
			topic.ReplicationFactor = -1
			topic.Planned = i.Level >= LevelHealing
		}
	}
	return c
}

// Avoiding returns the command with its added partitions placed on other nodes than the full ones, where that is possible.
func (c CreatePartitions) Avoiding(i *Image, full []int32) CreatePartitions {
	before, after := newTransaction(i), newTransaction(i)
	c.Topics = slices.Clone(c.Topics)
	for at, outcome := range c.run(after) {
		if more := &c.Topics[at]; !outcome.Failed() && more.Assignments == nil {
			existing := len(before.topicByName(more.Topic).Partitions)
			more.Assignments = i.placedAvoiding(after.topicByName(more.Topic), existing, full)
			more.Planned = i.Level >= LevelHealing
		}
	}
	return c
}

// placedAvoiding places a topic's partitions anew from index first on. It returns nil if the other nodes are too few, or offer fewer
// racks or live replicas: a lack of memory must not cost redundancy unnoticed.
func (i *Image) placedAvoiding(topic *Topic, first int, full []int32) (assignments [][]int32) {
	t := newTransaction(i)
	// The result becomes an explicit assignment, so it may use racks that are down at any feature level.
	t.racksFirst = true
	before := &Topic{ID: topic.ID, Partitions: topic.Partitions[:first], Configs: topic.Configs}
	count := len(topic.Partitions) - first
	factor := len(topic.Partitions[first].Replicas)
	usual, _ := t.placed(before, count, factor) // If this fails, so does the placement on fewer nodes.

	t.avoided = full
	partitions, outcome := t.placed(before, count, factor)
	if outcome.Failed() {
		return nil
	}

	for at, p := range partitions {
		if len(p.ISR) < len(usual[at].ISR) || i.RackCount(p.Replicas) < i.RackCount(usual[at].Replicas) {
			return nil
		}
		assignments = append(assignments, p.Replicas)
	}
	return assignments
}

// RackCount counts the racks of some brokers. One that has no rack or is not registered counts as a rack of its own.
func (i *Image) RackCount(replicas []int32) int {
	brokers := make([]*Broker, len(replicas))
	for at, id := range replicas {
		brokers[at] = i.Broker(id)
		if brokers[at] == nil {
			brokers[at] = new(Broker)
		}
	}
	return countRacks(brokers)
}
