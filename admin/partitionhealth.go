package admin

import (
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/placement"
	"millrace/node"
)

// Conditions of a partition, worst first.
const (
	offline         = "offline"
	lostRecords     = "with lost records"
	underMinISR     = "under min ISR"
	corrupt         = "corrupt" // A replica has records that are not repaired yet.
	atMinISR        = "at min ISR"
	underReplicated = "under-replicated"
	reassigning     = "reassigning"
)

// conditionOf returns the worst condition that the cluster state shows, or "". Unlike in Kafka, a full ISR never counts as at its
// minimum, or topics with one replica would raise a permanent alert.
func conditionOf(p *cluster.Partition, minISR int) string {
	switch short := len(p.ISR) < p.ReplicationFactor(); {
	case p.Leader == cluster.NoLeader:
		return offline
	case p.UnderMinISR(minISR):
		return underMinISR
	case short && len(p.ISR) == minISR:
		return atMinISR
	case short:
		return underReplicated
	case p.Reassigning():
		return reassigning
	}
	return ""
}

// severity ranks a condition. It is 0 for a healthy partition.
func severity(condition string) int {
	return slices.Index([]string{"", reassigning, underReplicated, atMinISR, corrupt, underMinISR, lostRecords, offline}, condition)
}

func worse(a, b string) string {
	if severity(b) > severity(a) {
		return b
	}
	return a
}

// worstCondition returns the worst condition among a topic's partitions and how many of them have it, or "" and 0.
func worstCondition(t *cluster.Topic, minISR int, c corruption) (worst string, partitions int) {
	for i := range t.Partitions {
		condition := worse(conditionOf(&t.Partitions[i], minISR), c.of(t.ID, i))
		if condition == "" {
			continue
		}
		if severity(condition) > severity(worst) {
			worst, partitions = condition, 0
		}
		partitions += oneIf(condition == worst)
	}
	return worst, partitions
}

// conditionCounts counts partitions by condition. Those at or under min ISR also count as under-replicated.
// Corruption and racks are counted apart from the ISR.
type conditionCounts struct {
	Offline         int `json:"offline"`
	UnderMinISR     int `json:"under_min_isr"`
	AtMinISR        int `json:"at_min_isr"`
	UnderReplicated int `json:"under_replicated"`
	Reassigning     int `json:"reassigning"`
	Corrupt         int `json:"corrupt"`
	LostRecords     int `json:"lost_records"`
	TooFewRacks     int `json:"too_few_racks"`
}

func (c *conditionCounts) add(p *cluster.Partition, condition, corruption string) {
	if corruption == offline {
		condition = offline
	}
	c.Offline += oneIf(condition == offline)
	c.UnderMinISR += oneIf(condition == underMinISR)
	c.AtMinISR += oneIf(condition == atMinISR)
	c.UnderReplicated += oneIf(condition == underMinISR || condition == atMinISR || condition == underReplicated)
	c.Reassigning += oneIf(p.Reassigning())
	c.Corrupt += oneIf(corruption == corrupt)
	c.LostRecords += oneIf(corruption == lostRecords)
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// census holds partition counts for the whole cluster.
type census struct {
	all                       conditionCounts
	troubled                  []troubledTopic // the first listMax by name
	leaders, replicas, inSync map[int32]int   // by node id
}

type troubledTopic struct {
	Name string `json:"name"`
	conditionCounts
}

func takeCensus(image *cluster.Image, corruption corruption) *census {
	c := &census{troubled: []troubledTopic{}, leaders: map[int32]int{}, replicas: map[int32]int{}, inSync: map[int32]int{}}
	racks := placement.RacksOf(image)
	var misplaced []troubledTopic // Topics that only lack racks come last, so that they hide no outage.
	for t := range image.Topics {
		var counts conditionCounts
		minISR := image.MinISR(t)
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if condition, records := conditionOf(p, minISR), corruption.of(t.ID, i); condition != "" || records != "" {
				counts.add(p, condition, records)
				c.all.add(p, condition, records)
			}
			if racks.TooFew(p.Target()) {
				counts.TooFewRacks++
				c.all.TooFewRacks++
			}
			c.leaders[p.Leader]++
			for _, id := range p.Replicas {
				c.replicas[id]++
			}
			for _, id := range p.ISR {
				c.inSync[id]++
			}
		}
		list := &c.troubled
		if counts == (conditionCounts{TooFewRacks: counts.TooFewRacks}) {
			list = &misplaced
		}
		if counts != (conditionCounts{}) && len(*list) < listMax {
			*list = append(*list, troubledTopic{t.Name, counts})
		}
	}
	c.troubled = append(c.troubled, misplaced[:min(len(misplaced), listMax-len(c.troubled))]...)
	return c
}

// lagTotals holds, by follower, the total number of records that it lacks and its longest lag in time.
type lagTotals map[int32]followerLag

func (t lagTotals) add(l followerLag) {
	t[l.NodeID] = followerLag{l.NodeID, t[l.NodeID].Records + l.Records, max(t[l.NodeID].Seconds, l.Seconds)}
}

// ledLags returns the followers' lag over the partitions that this node leads.
func ledLags(n *node.Node) lagTotals {
	totals := lagTotals{}
	for t := range n.Image().Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.Leader == n.ID && len(p.Replicas) > 1 {
				for _, l := range followerLags(n, model.ShardID{Topic: t.ID, Partition: int32(i)}) {
					totals.add(l)
				}
			}
		}
	}
	return totals
}
