package admin

import (
	"slices"

	"millrace/admin/census"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
)

// noSource is the node id used when no replica responded.
const noSource = -1

// replicaFigures describes one node's replica of a partition.
type replicaFigures struct {
	LogStart      int64                `json:"log_start_offset"`
	HighWatermark int64                `json:"high_watermark"`
	LastStable    int64                `json:"last_stable_offset"`
	LogEnd        int64                `json:"log_end_offset"`
	Bytes         int64                `json:"bytes"`
	Damaged       bool                 `json:"damaged"`
	Followers     []census.FollowerLag `json:"followers,omitempty"` // known to the leader only

	Tier *node.TierReport `json:"tier,omitempty"` // Known to the leader only.
}

type partitionRange struct {
	Topic    model.TopicID
	From, To int32
}

func (v *view) ownReplicas(r partitionRange) map[int32]replicaFigures {
	own := map[int32]replicaFigures{}
	for i := range min(r.To-r.From, listMax) {
		id := model.ShardID{Topic: r.Topic, Partition: r.From + i}
		if shard := v.Dirs.Shard(id); shard != nil {
			s := v.Log(shard).State()
			own[id.Partition] = replicaFigures{
				LogStart: s.LogStart, HighWatermark: s.HighWatermark, LastStable: s.LastStable, LogEnd: s.LogEnd,
				Bytes: shard.Reader().DiskBytes(), Damaged: s.Quarantined,
				Followers: census.FollowerLags(v.Node, id), Tier: v.TierReport(id),
			}
		}
	}
	return own
}

type partitionRow struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	ELR         []int32 `json:"elr,omitempty"`
	Adding      []int32 `json:"adding,omitempty"`
	Removing    []int32 `json:"removing,omitempty"`
	Condition   string  `json:"condition"` // empty: healthy
	Here        bool    `json:"here"`      // this node has a replica
	Source      int32   `json:"source"`    // the node that the figures come from
	replicaFigures
}

// partitionRows describes the partitions [from, to). The figures come from the leader or, if that does not respond, from the
// replica with the highest high watermark.
func (v *view) partitionRows(t *cluster.Topic, from, to int64) []partitionRow {
	r := partitionRange{t.ID, int32(from), int32(min(to, int64(len(t.Partitions))))}
	answers, minISR, corruption := survey(v, queryReplicas, v.ownReplicas, r), v.Image().MinISR(t), v.corruption()
	rows := []partitionRow{}
	for i := r.From; i < r.To; i++ {
		p := &t.Partitions[i]
		row := partitionRow{
			Partition: i, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: append([]int32{}, p.ISR...),
			ELR: p.ELR(), Adding: p.Adding(), Removing: p.Removing(), Source: noSource,
			Condition: census.Worse(census.ConditionOf(p, minISR), corruption.Of(t.ID, int(i))),
		}
		_, row.Here = answers[v.ID][i]
		for _, id := range slices.Concat(p.Replicas, []int32{p.Leader}) {
			if figures, ok := answers[id][i]; ok && (id == p.Leader || figures.HighWatermark >= row.HighWatermark) {
				row.Source, row.replicaFigures = id, figures
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// topicSum adds up partitions of one topic.
type topicSum struct {
	Partitions           int
	Bytes, Offsets, Ends int64
	Fingerprint          uint32 // The sum of partitionHash over the partitions.
}

func partitionHash(partition int) uint32 {
	h := uint32(partition+1) * 0x9e3779b1
	return (h ^ h>>15) * 0x85ebca6b
}

// missing returns the number and the fingerprint of those of a topic's partitions that the sum lacks. The number alone does not tell
// two sums apart: while leaders move, one partition may be missing and another counted twice.
func (s topicSum) missing(partitions int) topicSum {
	rest := topicSum{Partitions: partitions - s.Partitions, Fingerprint: -s.Fingerprint}
	for i := range partitions {
		rest.Fingerprint += partitionHash(i)
	}
	return rest
}

func (s *topicSum) add(o topicSum) {
	*s = topicSum{s.Partitions + o.Partitions, s.Bytes + o.Bytes, s.Offsets + o.Offsets, s.Ends + o.Ends, s.Fingerprint + o.Fingerprint}
}

// ownSum adds up this node's replicas of the partitions whose leader is selected.
func (v *view) ownSum(t *cluster.Topic, selected func(leader int32) bool) (sum topicSum) {
	for i := range t.Partitions {
		if !selected(t.Partitions[i].Leader) {
			continue
		}
		if shard := v.Replica(t.ID, int32(i)); shard != nil {
			s := v.Log(shard).State()
			sum.add(topicSum{1, shard.Reader().DiskBytes(), s.HighWatermark - s.LogStart, s.HighWatermark, partitionHash(i)})
		}
	}
	return sum
}

// ledTopics adds up the partitions that this node leads, by topic name.
func (v *view) ledTopics(struct{}) map[string]topicSum {
	sums := map[string]topicSum{}
	for t := range v.Image().Topics {
		if sum := v.ownSum(t, func(leader int32) bool { return leader == v.ID }); sum.Partitions > 0 {
			sums[t.Name] = sum
		}
	}
	return sums
}
