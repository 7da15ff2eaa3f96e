package cluster

import (
	"strconv"
	"strings"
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

// MinISR returns a topic's min.insync.replicas. Leaders and elections must agree on it, so if the brokers' own defaults differ,
// the largest applies.
func (i *Image) MinISR(t *Topic) MinISR {
	for _, configs := range [...]map[string]string{t.Configs, i.BrokerConfigs(AllBrokers).Configs} {
		if text, ok := configs["min.insync.replicas"]; ok {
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
