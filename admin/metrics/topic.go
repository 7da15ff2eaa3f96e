package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
)

// Limits on the topics and the replicas that have series of their own. A topic has 8 series, and a replica up to 7.
const (
	topicsShownMax   = 1000
	replicasShownMax = 2000
)

// otherLabel stands for the topics and partitions beyond the limits, so that sums over all series stay right. No topic can have
// this name.
const otherLabel = "(other)"

// replicaSample is one of this node's replicas at a scrape.
type replicaSample struct {
	topic     string
	partition int
	shard     *engine.Shard
	bytes     int64
	led       isrFigures // Zero unless this node leads the partition.
}

// isrFigures describes one partition, or is the sum over several.
type isrFigures struct{ replicas, inSync, underReplicated, atMinISR, underMinISR int }

// isrFiguresOf follows Kafka, where a full ISR can be at its minimum. ConditionOf does not.
func isrFiguresOf(p *cluster.Partition, minISR cluster.MinISR) isrFigures {
	return isrFigures{
		replicas: len(p.Replicas), inSync: len(p.ISR), underReplicated: oneIf(len(p.ISR) < p.ReplicationFactor()),
		atMinISR: oneIf(len(p.ISR) == min(minISR.Of(p), p.ReplicationFactor())), underMinISR: oneIf(p.UnderMinISR(minISR)),
	}
}

func (f *isrFigures) add(o isrFigures) {
	*f = isrFigures{f.replicas + o.replicas, f.inSync + o.inSync, f.underReplicated + o.underReplicated,
		f.atMinISR + o.atMinISR, f.underMinISR + o.underMinISR}
}

// topicMetrics exports this node's topics and replicas.
type topicMetrics struct {
	node *node.Node

	byTopic, ofAll                            [len(trafficFigures)]*prometheus.Desc
	topicSize, topicsUnshown                  *prometheus.Desc
	size, logStart, logEnd, partitionsUnshown *prometheus.Desc
	replicas, inSync, atMinISR, underMinISR   *prometheus.Desc
	ledUnderReplicated, ledAtMin, ledUnderMin *prometheus.Desc

	mu     sync.Mutex
	ledger topicLedger
}

// Topics exports the traffic and size of each topic on this node, and the state of each replica.
func Topics(n *node.Node) prometheus.Collector {
	c := &collector{}
	ofPartition := func(name, help string) *prometheus.Desc {
		return c.describe("partition_"+name, help, "topic", "partition")
	}
	m := &topicMetrics{
		node:          n,
		topicSize:     c.describe("topic_size_bytes", "Size of a topic's replicas on this node, without preallocated space.", "topic"),
		topicsUnshown: c.describe("topics_unshown", "Topics on this node that are summed as "+otherLabel+", since there are too many."),
		size:          ofPartition("size_bytes", "Size of a replica on this node, without preallocated space."),
		logStart:      ofPartition("log_start_offset", "First offset of a replica, including what is in the object store."),
		logEnd:        ofPartition("log_end_offset", "Offset that follows the last record of a replica."),
		partitionsUnshown: c.describe("partitions_unshown",
			"Replicas on this node that are summed as "+otherLabel+", since there are too many."),
		replicas:    ofPartition("replicas", "Replicas of a partition that this node leads."),
		inSync:      ofPartition("replicas_in_sync", "Size of the ISR of a partition that this node leads."),
		atMinISR:    ofPartition("at_min_isr", "1 if a partition that this node leads cannot lose an in-sync replica and accept acks=all."),
		underMinISR: ofPartition("under_min_isr", "1 if a partition that this node leads refuses acks=all."),
		ledUnderReplicated: c.describe("replication_leaders_under_replicated",
			"Partitions that this node leads and that have a replica missing from the ISR."),
		ledAtMin: c.describe("replication_leaders_at_min_isr",
			"Partitions that this node leads and that cannot lose an in-sync replica and accept acks=all."),
		ledUnderMin: c.describe("replication_leaders_under_min_isr", "Partitions that this node leads and that refuse acks=all."),
	}
	for i, f := range trafficFigures {
		m.byTopic[i] = c.describe("topic_"+f.name, f.help+", by topic.", "topic")
		m.ofAll[i] = c.describe("all_topics_"+f.name, f.help+".")
	}
	c.reads = append(c.reads, m.collect)
	return c
}

func (m *topicMetrics) collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	accounts, replicas, led := m.sample()
	m.exportTopics(accounts, out)
	m.exportReplicas(replicas, out)
	sendGauge(out, m.ledUnderReplicated, led.underReplicated)
	sendGauge(out, m.ledAtMin, led.atMinISR)
	sendGauge(out, m.ledUnderMin, led.underMinISR)
}

func sendGauge[N int | int64](out chan<- prometheus.Metric, d *prometheus.Desc, value N, labels ...string) {
	out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
}

// sample visits this node's replicas. A topic keeps its account when its last replica leaves, until it is deleted.
func (m *topicMetrics) sample() (accounts map[model.TopicID]*topicAccount, replicas []replicaSample, led isrFigures) {
	accounts = make(map[model.TopicID]*topicAccount, len(m.ledger.accounts))
	image := m.node.Image()
	for t := range image.Topics {
		account, bytes, minISR := m.ledger.accounts[t.ID], int64(0), image.MinISR(t)
		for i := range t.Partitions {
			r := replicaSample{topic: t.Name, partition: i, shard: m.node.Replica(t.ID, int32(i))}
			if p := &t.Partitions[i]; p.Leader == m.node.ID {
				r.led = isrFiguresOf(p, minISR)
				led.add(r.led)
			}
			if r.shard == nil {
				continue
			}
			if account == nil {
				account = &topicAccount{name: t.Name}
			}
			account.track(i, r.shard.Throughput())
			r.bytes = r.shard.Reader().DiskBytes()
			bytes, replicas = bytes+r.bytes, append(replicas, r)
		}
		if account != nil {
			account.bytes, accounts[t.ID] = bytes, account
		}
	}
	return accounts, replicas, led
}

func (m *topicMetrics) exportTopics(accounts map[model.TopicID]*topicAccount, out chan<- prometheus.Metric) {
	send := func(descriptions []*prometheus.Desc, t traffic, labels ...string) {
		for i, d := range descriptions {
			out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(t[i]), labels...)
		}
	}
	shown, unshown := m.ledger.settle(accounts, topicsShownMax, time.Now())
	send(m.ofAll[:], m.ledger.all)
	for _, a := range shown {
		send(m.byTopic[:], a.total, a.name)
		sendGauge(out, m.topicSize, a.bytes, a.name)
	}
	sendGauge(out, m.topicsUnshown, len(unshown))
	if len(unshown) == 0 {
		return
	}
	var bytes int64
	for _, a := range unshown {
		bytes += a.bytes
	}
	send(m.byTopic[:], m.ledger.other, otherLabel)
	sendGauge(out, m.topicSize, bytes, otherLabel)
}

// exportReplicas prefers the partitions that lack a replica, and then the largest.
func (m *topicMetrics) exportReplicas(replicas []replicaSample, out chan<- prometheus.Metric) {
	send := func(r *replicaSample, partition string) {
		sendGauge(out, m.size, r.bytes, r.topic, partition)
		if r.led.replicas > 0 {
			sendGauge(out, m.replicas, r.led.replicas, r.topic, partition)
			sendGauge(out, m.inSync, r.led.inSync, r.topic, partition)
			sendGauge(out, m.atMinISR, r.led.atMinISR, r.topic, partition)
			sendGauge(out, m.underMinISR, r.led.underMinISR, r.topic, partition)
		}
	}
	sendGauge(out, m.partitionsUnshown, max(len(replicas)-replicasShownMax, 0))
	if len(replicas) > replicasShownMax {
		slices.SortStableFunc(replicas, func(a, b replicaSample) int {
			return cmp.Or(cmp.Compare(b.led.underMinISR+b.led.underReplicated, a.led.underMinISR+a.led.underReplicated),
				cmp.Compare(b.bytes, a.bytes))
		})
		other := replicaSample{topic: otherLabel}
		for _, r := range replicas[replicasShownMax:] {
			other.bytes += r.bytes
			other.led.add(r.led)
		}
		send(&other, otherLabel)
		replicas = replicas[:replicasShownMax]
	}
	for i := range replicas {
		r := &replicas[i]
		partition := strconv.Itoa(r.partition)
		send(r, partition)
		if state := m.node.Log(r.shard).State(); !state.Quarantined {
			sendGauge(out, m.logStart, state.LogStart, r.topic, partition)
			sendGauge(out, m.logEnd, state.LogEnd, r.topic, partition)
		}
	}
}
