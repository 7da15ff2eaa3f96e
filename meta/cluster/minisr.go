package cluster

import (
	"strconv"
	"strings"

	"millrace/meta/config"
)

// MinISR is a topic's min.insync.replicas. Where nobody has set it, the value depends on a partition's replication factor.
type MinISR int

// minISRUnset is the MinISR of a topic for which nobody has chosen one.
const minISRUnset MinISR = 0

// For returns the value that applies to a partition with a replication factor. It may exceed that factor.
func (m MinISR) For(factor int) int {
	switch {
	case m != minISRUnset:
		return int(m)
	case factor >= 3: //rule: three replicas need two in sync by default; off: false
		return 2
	}
	return 1 // With two replicas, a minimum of 2 would stop the writes whenever one is down.
}

// Of returns the value that applies to a partition.
func (m MinISR) Of(p *Partition) int { return m.For(p.ReplicationFactor()) }

// Highest returns the highest value that applies to a partition of a topic.
func (m MinISR) Highest(t *Topic) int { return m.For(t.factorMax()) }

// factorMax returns the highest replication factor of a topic's partitions.
func (t *Topic) factorMax() (factor int) {
	for i := range t.Partitions {
		factor = max(factor, t.Partitions[i].ReplicationFactor())
	}
	return factor
}

// MinISR returns a topic's min.insync.replicas. Leaders and elections must agree on it, so if the brokers' own defaults differ,
// the largest applies.
func (i *Image) MinISR(t *Topic) MinISR {
	for _, configs := range [...]map[string]string{t.Configs, i.BrokerConfigs(AllBrokers).Configs} {
		if text, ok := configs[config.MinInsyncReplicas]; ok {
			n, _ := strconv.Atoi(strings.TrimSpace(text)) // validated before it was proposed
			return MinISR(max(n, 1))
		}
	}

	m := minISRUnset
	if i.Level < LevelSafeAcks {
		m = 1
	}
	for _, b := range i.brokers {
		m = max(m, MinISR(b.MinISR))
	}
	return m
}

// DefaultMinISR returns the brokers' default of min.insync.replicas as one number, which tools may set again. newFactor is the
// replication factor of a new topic.
//
// If topics with two and with three replicas both rely on the default, no number is right for all. The higher one keeps the records: set,
// it refuses acks=all of two replicas while one is down, whereas the lower would let one copy of three acknowledge, unnoticed.
func (i *Image) DefaultMinISR(newFactor int) int {
	factor := newFactor
	for t := range i.Topics {
		if _, own := t.Configs[config.MinInsyncReplicas]; !own {
			factor = max(factor, t.factorMax())
		}
	}
	if factor == 1 { // No number changes a single copy, so it is chosen for the topics that may follow.
		factor = len(i.brokers)
	}
	return i.MinISR(&Topic{}).For(factor)
}
