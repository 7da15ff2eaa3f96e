package census

import (
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// Conditions of a partition, worst first.
const (
	Offline         = "offline"
	LostRecords     = "with lost records"
	UnderMinISR     = "under min ISR"
	Corrupt         = "corrupt" // A replica has records that are not repaired yet.
	AtMinISR        = "at min ISR"
	UnderReplicated = "under-replicated"
	Reassigning     = "reassigning"
)

// ConditionOf returns the worst condition that the cluster state shows, or "". Unlike in Kafka, a full ISR never counts as at its
// minimum, or topics with one replica would raise a permanent alert.
func ConditionOf(p *cluster.Partition, minISR cluster.MinISR) string {
	switch short := len(p.ISR) < p.ReplicationFactor(); {
	case p.Leader == cluster.NoLeader:
		return Offline
	case p.UnderMinISR(minISR):
		return UnderMinISR
	case short && len(p.ISR) == minISR.Of(p):
		return AtMinISR
	case short:
		return UnderReplicated
	case p.Reassigning():
		return Reassigning
	}
	return ""
}

// Severity ranks a condition. It is 0 for a healthy partition.
func Severity(condition string) int {
	return slices.Index([]string{"", Reassigning, UnderReplicated, AtMinISR, Corrupt, UnderMinISR, LostRecords, Offline}, condition)
}

// Worse returns the more severe of two conditions.
func Worse(a, b string) string {
	if Severity(b) > Severity(a) {
		return b
	}
	return a
}

// WorstCondition returns the worst condition among a topic's partitions and how many of them have it, or "" and 0.
func WorstCondition(t *cluster.Topic, minISR cluster.MinISR, c Corruption) (worst string, partitions int) {
	for i := range t.Partitions {
		condition := Worse(ConditionOf(&t.Partitions[i], minISR), c.Of(t.ID, i))
		if condition == "" {
			continue
		}
		if Severity(condition) > Severity(worst) {
			worst, partitions = condition, 0
		}
		if condition == worst {
			partitions++
		}
	}
	return worst, partitions
}

// ConditionCounts counts partitions by condition. Those at or under min ISR also count as under-replicated.
// Corruption and racks are counted apart from the ISR.
type ConditionCounts struct {
	Offline         int `json:"offline"`
	UnderMinISR     int `json:"under_min_isr"`
	AtMinISR        int `json:"at_min_isr"`
	UnderReplicated int `json:"under_replicated"`
	Reassigning     int `json:"reassigning"`
	Corrupt         int `json:"corrupt"`
	LostRecords     int `json:"lost_records"`
	TooFewRacks     int `json:"too_few_racks"`
}

func (c *ConditionCounts) add(p *cluster.Partition, condition, corruption string) {
	if corruption == Offline {
		condition = Offline
	}
	if condition == Offline {
		c.Offline++
	}
	if condition == UnderMinISR {
		c.UnderMinISR++
	}
	if condition == AtMinISR {
		c.AtMinISR++
	}
	if condition == UnderMinISR || condition == AtMinISR || condition == UnderReplicated {
		c.UnderReplicated++
	}
	if p.Reassigning() {
		c.Reassigning++
	}
	if corruption == Corrupt {
		c.Corrupt++
	}
	if corruption == LostRecords {
		c.LostRecords++
	}
}

// troubledMax limits the topics that a census names.
const troubledMax = 1000

// Partitions holds partition counts for the whole cluster.
type Partitions struct {
	All                       ConditionCounts
	Troubled                  []TroubledTopic // the first troubledMax by name
	Leaders, Replicas, InSync map[int32]int   // by node id
	IfLost                    map[int32]Loss  // by node id
}

// Loss counts the partitions that would stop serving if one more node failed.
type Loss struct {
	Offline     int `json:"offline"`
	UnderMinISR int `json:"under_min_isr"`
}

// addLoss counts a partition for each node whose failure would make its condition worse.
func (c *Partitions) addLoss(p *cluster.Partition, minISR cluster.MinISR) {
	if p.Leader == cluster.NoLeader {
		return
	}
	for _, id := range p.ISR {
		loss := c.IfLost[id]
		switch len(p.ISR) {
		case 1:
			loss.Offline++
		case min(minISR.Of(p), p.ReplicationFactor()):
			loss.UnderMinISR++
		default:
			return
		}
		c.IfLost[id] = loss
	}
}

// TroubledTopic is a topic with partitions that are not healthy.
type TroubledTopic struct {
	Name string `json:"name"`
	ConditionCounts
}

// Take counts the partitions of all topics.
func Take(image *cluster.Image, corruption Corruption) *Partitions {
	c := &Partitions{Troubled: []TroubledTopic{}, Leaders: map[int32]int{}, Replicas: map[int32]int{}, InSync: map[int32]int{}}
	c.IfLost = map[int32]Loss{}
	racks := placement.RacksOf(image)
	var misplaced []TroubledTopic // Topics that only lack racks come last, so that they hide no outage.
	for t := range image.Topics {
		var counts ConditionCounts
		minISR := image.MinISR(t)
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if condition, records := ConditionOf(p, minISR), corruption.Of(t.ID, i); condition != "" || records != "" {
				counts.add(p, condition, records)
				c.All.add(p, condition, records)
			}
			if racks.TooFew(p.Target()) {
				counts.TooFewRacks++
				c.All.TooFewRacks++
			}
			c.addLoss(p, minISR)
			c.Leaders[p.Leader]++
			for _, id := range p.Replicas {
				c.Replicas[id]++
			}
			for _, id := range p.ISR {
				c.InSync[id]++
			}
		}
		list := &c.Troubled
		if counts == (ConditionCounts{TooFewRacks: counts.TooFewRacks}) {
			list = &misplaced
		}
		if counts != (ConditionCounts{}) && len(*list) < troubledMax {
			*list = append(*list, TroubledTopic{t.Name, counts})
		}
	}
	c.Troubled = append(c.Troubled, misplaced[:min(len(misplaced), troubledMax-len(c.Troubled))]...)
	return c
}

// Corruption holds the condition of each partition that has corrupt records on some replica: Corrupt, LostRecords, or Offline
// if its leader cannot open the log.
type Corruption map[model.ShardID]string

// Of returns the condition of a partition, or "" if no replica is corrupt.
func (c Corruption) Of(topic model.TopicID, partition int) string {
	return c[model.ShardID{Topic: topic, Partition: int32(partition)}]
}
