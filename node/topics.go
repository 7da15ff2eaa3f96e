package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// ReservedTopic is a name that no topic may have, because Kafka's tools treat it as the metadata log.
const ReservedTopic = "__cluster_metadata"

// NewTopic returns a topic to create, with a fresh id and this broker's default partitions and replication factor.
func (n *Node) NewTopic(name string) cluster.NewTopic {
	factor := n.Config.DefaultReplicationFactor
	if n.Clustered() && !n.Config.ReplicationFactorSet {
		factor = int16(min(3, len(n.Raft.Members())))
	}
	return cluster.NewTopic{Name: name, ID: newTopicID(), Partitions: n.Config.NumPartitions, ReplicationFactor: factor}
}

// newTopicID returns a random id. As in Kafka, it skips ids whose text form begins with a dash, since they are a nuisance on
// command lines.
func newTopicID() model.TopicID {
	for {
		var id model.TopicID
		rand.Read(id[:]) // never fails
		if first := id[0] >> 2; first != 62 && !id.IsZero() {
			return id
		}
	}
}

// CreateTopics creates topics, or with validateOnly reports whether they could be created. It blocks until their shards
// can be used.
func (n *Node) CreateTopics(ctx context.Context, command cluster.CreateTopics, validateOnly bool) (results []cluster.CreateTopicResult, err error) {
	cordoned := n.cordoned()
	propose := func(command cluster.CreateTopics) {
		if !validateOnly && !cordoned {
			results, err = n.Controller.CreateTopics(ctx, command)
			return
		}
		results = n.Image().CheckCreateTopics(command)
		for i := range results {
			refuseCordoned(&results[i].Outcome, cordoned, command.Topics[i].Assignments)
		}
	}
	if !slices.ContainsFunc(command.Topics, isBudgeted) {
		propose(inAllRacks(n.Image(), command))
	} else if refusal := placeWithinBudget(ctx, n, command, propose); refusal.Failed() {
		results = n.Image().CheckCreateTopics(command)
		for i := range results {
			if !results[i].Failed() {
				results[i] = cluster.CreateTopicResult{Outcome: refusal}
			}
		}
	}
	return n.explainShortage(command, results), err
}

// isBudgeted exempts the broker's own topics, so that a full budget stops neither share groups nor MQTT.
func isBudgeted(t cluster.NewTopic) bool {
	return !IsOwnTopic(t.Name) && t.Name != config.MQTTDefaultTopic || max(int(t.Partitions), len(t.Assignments)) > ShareStatePartitions
}

// explainShortage rewrites the errors that default.replication.factor caused, so that they name the setting.
func (n *Node) explainShortage(command cluster.CreateTopics, results []cluster.CreateTopicResult) []cluster.CreateTopicResult {
	reason := n.Config.ReplicaShortage(len(n.Image().Brokers()))
	for i, result := range results {
		if reason != "" && result.Code == cluster.ErrInvalidReplicationFactor &&
			command.Topics[i].ReplicationFactor == n.Config.DefaultReplicationFactor {
			results[i].Message = reason
		}
	}
	return results
}

// CreatePartitions is like CreateTopics, but adds partitions to existing topics.
func (n *Node) CreatePartitions(ctx context.Context, command cluster.CreatePartitions, validateOnly bool) ([]cluster.Outcome, error) {
	cordoned := n.cordoned()
	var outcomes []cluster.Outcome
	var err error
	refusal := placeWithinBudget(ctx, n, command, func(command cluster.CreatePartitions) {
		if !validateOnly && !cordoned {
			outcomes, err = n.Controller.CreatePartitions(ctx, command)
			return
		}
		outcomes = n.Image().CheckCreatePartitions(command)
		for i := range outcomes {
			refuseCordoned(&outcomes[i], cordoned, command.Topics[i].Assignments)
		}
	})
	if refusal.Failed() {
		return n.refuse(command, refusal)
	}
	return outcomes, err
}

// Grow calls propose, which proposes the command, if each node has memory for what that adds.
func (n *Node) Grow(ctx context.Context, command cluster.Command, propose func() ([]cluster.Outcome, error)) ([]cluster.Outcome, error) {
	var outcomes []cluster.Outcome
	var err error
	if refusal, _ := n.withinBudget(ctx, command, func() { outcomes, err = propose() }); refusal.Failed() {
		return n.refuse(command, refusal)
	}
	return outcomes, err
}

// refuse gives the refusal to the parts of a command that are otherwise valid.
func (n *Node) refuse(command cluster.Command, refusal cluster.Outcome) ([]cluster.Outcome, error) {
	outcomes, err := n.Image().Check(command)
	for i := range outcomes {
		outcomes[i] = cmp.Or(outcomes[i], refusal)
	}
	return outcomes, err
}

// cordoned reports whether this is a standalone broker whose data directories are all cordoned. In a cluster, replica placement
// avoids such brokers.
func (n *Node) cordoned() bool {
	_, all := n.Dirs.Cordoned(nil)
	return all && !n.Clustered()
}

// refuseCordoned fails an otherwise valid change when no directory accepts new partitions (KIP-1066).
func refuseCordoned(o *cluster.Outcome, cordoned bool, assignments [][]int32) {
	if !cordoned || o.Failed() {
		return
	}
	o.Code, o.Message = cluster.ErrInvalidReplicationFactor, "all data directories are cordoned: take one out of cordoned.log.dirs"
	if assignments != nil {
		o.Code = cluster.ErrInvalidAssignment
	}
}
