package admin

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/topicconfig"
	"millrace/internal/escape"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf/diagnosis"
)

// shardCounts holds values of an engine.Throughput.
type shardCounts struct{ batches, records, produced, fetched, cold int64 }

func shardCountsSince(t *engine.Throughput, before shardCounts) shardCounts {
	return shardCounts{
		batches:  t.Appends.Load() - before.batches,
		records:  t.RecordsIn.Load() - before.records,
		produced: t.BytesIn.Load() - before.produced,
		fetched:  t.BytesOut.Load() - before.fetched,
		cold:     t.ColdBytes.Load() - before.cold,
	}
}

// shardTotals reads the counters of this node's replicas. A replica that is reopened gets new ones, and so starts from zero.
func (v *view) shardTotals() map[*engine.Throughput]shardCounts {
	all := map[*engine.Throughput]shardCounts{}
	for t := range v.Image().Topics {
		for i := range t.Partitions {
			if shard := v.Replica(t.ID, int32(i)); shard != nil {
				all[shard.Throughput()] = shardCountsSince(shard.Throughput(), shardCounts{})
			}
		}
	}
	return all
}

// coldBytes is what was loaded from the disks for readers.
type coldBytes struct {
	byTopic map[model.TopicID]int64
	byStore map[*engine.Store]int64
}

func (v *view) topicsSince(before map[*engine.Throughput]shardCounts) (topics []diagnosis.Topic, cold coldBytes) {
	cold = coldBytes{map[model.TopicID]int64{}, map[*engine.Store]int64{}}
	for t := range v.Image().Topics {
		sum := diagnosis.Topic{Name: t.Name, Internal: node.IsOwnTopic(t.Name), Partitions: len(t.Partitions)}
		for i := range t.Partitions {
			shard := v.Replica(t.ID, int32(i))
			if shard == nil {
				continue
			}
			if t.Partitions[i].Leader == v.ID {
				sum.Leaders++
			}
			recent := shardCountsSince(shard.Throughput(), before[shard.Throughput()])
			recent.addTo(&sum, int32(i))
			cold.byTopic[t.ID] += recent.cold
			cold.byStore[shard.Store()] += recent.cold
		}
		if sum.ProducedBytes+sum.FetchedBytes == 0 {
			continue
		}

		config := v.Settings().For(t.Name).Topic(t.Configs)
		sum.KeepsCompressed = config.Compression != topicconfig.CompressionUncompressed
		if config.FlushMessages != math.MaxInt64 {
			sum.FlushMessages = config.FlushMessages
		}
		topics = append(topics, sum)
	}
	return topics, cold
}

func (c shardCounts) addTo(t *diagnosis.Topic, partition int32) {
	t.Batches += c.batches
	t.Records += c.records
	t.ProducedBytes += c.produced
	t.FetchedBytes += c.fetched
	if c.produced > t.HottestBytes {
		t.Hottest, t.HottestBytes = partition, c.produced
	}
}

// clientSamples returns the clients that were active in a node's window, or that hold connections while others are refused.
//
// Read-ahead loads most cold bytes before anybody fetches them. So a topic's are divided among the clients that were behind in it.
func (v *view) clientSamples(all []node.ClientReading, cold map[model.TopicID]int64, n *diagnosis.Node) []diagnosis.Client {
	image := v.Image()
	refusing := n.Admission.RefusedTotal+n.Admission.RefusedPerAddress > 0
	backlog := map[model.TopicID]int64{}
	for _, r := range all {
		for _, f := range r.Flows {
			backlog[f.Topic] += f.Recent.Backlog
		}
	}

	var clients []diagnosis.Client
	for _, r := range all {
		c := diagnosis.Client{
			User: escape.ID(r.User), ID: escape.ID(r.ID), Address: escape.ID(r.Address),
			Requests: r.Recent.Requests, Connections: r.Recent.Opened, Open: r.Connections, Throttles: throttleSamples(&r, n.Seconds),
		}
		c.Quotas = v.quotaSamples(&r)
		c.Calls, c.Refusals = v.apiSamples(r.APIs)
		for _, f := range r.Flows {
			if f.Recent.Produced+f.Recent.Fetched > 0 {
				coldFraction := min(float64(cold[f.Topic])/float64(max(backlog[f.Topic], 1)), 1)
				c.Flows = append(c.Flows, flowSample(flowTopic(image, f.Topic), f.Recent, coldFraction))
			}
		}
		if c.Requests > 0 || len(c.Calls)+len(c.Throttles)+len(c.Flows) > 0 || refusing && c.Open > 0 {
			slices.SortFunc(c.Flows, func(a, b diagnosis.Flow) int { return strings.Compare(a.Topic, b.Topic) })
			clients = append(clients, c)
		}
	}
	return clients
}

func (v *view) apiSamples(r node.APIReading) (calls []diagnosis.Call, refusals []diagnosis.Refusal) {
	for _, key := range slices.Sorted(maps.Keys(r.Calls)) {
		c := r.Calls[key]
		api, _ := v.Kafka.APIName(int(key))
		calls = append(calls, diagnosis.Call{
			API: api, Requests: c.Requests, Seconds: time.Duration(c.Nanos).Seconds(),
			Empty: c.Empty, Committed: c.Committed, Pipelined: c.Pipelined, Prompt: c.Prompt,
		})
	}

	for refusal, refused := range r.Refusals {
		api, _ := v.Kafka.APIName(int(refusal.API))
		sample := diagnosis.Refusal{
			API: api, Error: errcode.Name(refusal.Code), Requests: refused.Requests,
			Topic: escape.ID(refused.Latest.Topic), User: escape.ID(refused.Latest.User),
		}
		if host := refused.Latest.Host; host.IsValid() {
			sample.Address = host.String()
		}
		refusals = append(refusals, sample)
	}
	slices.SortFunc(refusals, func(a, b diagnosis.Refusal) int { return strings.Compare(a.API+a.Error, b.API+b.Error) })
	return calls, refusals
}

func flowSample(topic string, f node.FlowCounts, coldFraction float64) diagnosis.Flow {
	return diagnosis.Flow{
		Topic: topic, Batches: f.Batches, Records: f.Records,
		ProducedBytes: f.Produced, StoredBytes: f.Stored,
		DecodedBytes: f.Decoded, DecodedStoredBytes: f.DecodedStored,
		FetchedBytes: f.Fetched, ColdBytes: int64(coldFraction * float64(f.Backlog)),
	}
}

func throttleSamples(r *node.ClientReading, seconds float64) (throttles []diagnosis.Throttle) {
	for i, held := range r.Recent.Throttled {
		if held <= 0 {
			continue
		}
		key := cluster.QuotaKey(i)
		rule, limit := r.Quotas.Rule(key)
		throttles = append(throttles, diagnosis.Throttle{
			Quota: key.String(), Seconds: min(held.Seconds(), seconds), Changed: r.Quotas.Changed(key),
			Limit: limit, User: quotaFlag(rule[cluster.QuotaUser]), Client: quotaFlag(rule[cluster.QuotaClientID]),
		})
	}
	return throttles
}

func (v *view) quotaSamples(r *node.ClientReading) (rules []diagnosis.Throttle) {
	for i := range r.Recent.Throttled {
		key := cluster.QuotaKey(i)
		if rule, limit := v.Quotas.Rule(key, r.User, r.ID); limit > 0 {
			rules = append(rules, diagnosis.Throttle{
				Quota: key.String(), Limit: limit, User: quotaFlag(rule[cluster.QuotaUser]), Client: quotaFlag(rule[cluster.QuotaClientID]),
			})
		}
	}
	return rules
}

// quotaFlag returns a part of an entity as `millrace quota set` takes it, or nil if the entity has no such part.
func quotaFlag(part cluster.QuotaPart) *string {
	switch part.Match {
	case cluster.QuotaDefault:
		return new("*")
	case cluster.QuotaNamed:
		return new(escape.ID(part.Name))
	}
	return nil
}
