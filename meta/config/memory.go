package config

import (
	"math"
	"time"
)

// MemoryLimit is the setting that the defaults of all memory budgets follow.
const MemoryLimit = "millrace.memory.bytes.max"

// ProducerIdleMin is the setting that says for how long a producer counts as in use.
const ProducerIdleMin = "millrace.producers.idle.min.ms"

// The memory budgets, each of which bounds one kind of state on one broker.
const (
	BudgetRequests     = "queued.max.request.bytes"
	BudgetCache        = "millrace.cache.bytes"
	BudgetChunks       = "millrace.compress.cache.bytes"
	BudgetProducers    = "millrace.producers.bytes.max"
	BudgetGroups       = "millrace.groups.bytes.max"
	BudgetTransactions = "millrace.transactions.bytes.max"
	BudgetPartitions   = "millrace.partitions.bytes.max"
	BudgetCompression  = "millrace.replication.compression.bytes.max"
	BudgetTierCache    = "millrace.tier.cache.bytes"
	BudgetRetained     = "millrace.mqtt.retained.index.bytes.max"
	BudgetSessions     = "millrace.mqtt.sessions.bytes.max"
	BudgetMailboxes    = "millrace.mqtt.queue.index.bytes.max"
)

// memoryLimitMin is the lowest MemoryLimit that sizes follow.
const memoryLimitMin = 32 << 20

// The parts of MemoryLimit that BudgetPartitions gets, and that the other budgets share. The rest is for connections and garbage.
const (
	partitionsPercent = 20
	budgetsPercent    = 70
)

// Memory holds the memory limit, and the budgets that have no other field in Broker, in bytes.
type Memory struct {
	Limit        int64 // Zero if there is none.
	Chunks       int64
	Producers    int64
	Groups       int64
	Transactions int64
	Compression  int64
	Partitions   int64 // The static value, which a dynamic config may override.

	ProducerIdleMin time.Duration
}

// budget is one claim on the memory limit.
type budget struct {
	name    string
	weight  int64  // Its size relative to the others.
	percent int64  // The memory that it can use, relative to its value.
	needs   string // A setting that turns the feature on, unless it is always on.
}

func budgets() []budget {
	const mqtt = "millrace.mqtt.listeners"
	return []budget{
		{name: BudgetRequests, weight: 20, percent: 125}, // Paused slow senders have an extra quarter.
		{name: BudgetCache, weight: 6, percent: 100},
		{name: BudgetChunks, weight: 6, percent: 125}, // The contents of packed appends have an extra quarter.
		{name: BudgetProducers, weight: 12, percent: 100},
		{name: BudgetGroups, weight: 28, percent: 100},
		{name: BudgetTransactions, weight: 4, percent: 100},
		{name: BudgetCompression, weight: 8, percent: 100, needs: ReplicationCompression},
		{name: BudgetTierCache, weight: 10, percent: 100, needs: TierURL},
		{name: BudgetRetained, weight: 8, percent: 200, needs: mqtt}, // The keys of compacted topics have a second index of this size.
		{name: BudgetSessions, weight: 8, percent: 100, needs: mqtt},
		{name: BudgetMailboxes, weight: 3, percent: 100, needs: mqtt},
	}
}

// brokerMemory lists the memory limit and the budgets that no other table has. limited takes the default, the minimum and the maximum.
func brokerMemory() []*Definition {
	const follows = " If not set, it is lowered to fit " + MemoryLimit + "."
	return []*Definition{
		limited(MemoryLimit, Long, "0", 0, math.MaxInt64,
			"The memory, in bytes, that the broker's heap may use. Memory budgets that are not set are lowered to fit into it together. "+
				"If not set, it is GOMEMLIMIT or 70% of the cgroup's limit, whichever is lower. 0 means no limit."),
		limited(BudgetChunks, Long, "268435456", 1<<16, math.MaxInt64,
			"The memory, in bytes, for the decoded chunks of compressed segments. A consumer of old records needs 1 MiB for each "+
				"partition that it reads at a time. Share groups, MQTT and the page decompress kept batches in a further quarter."+follows),
		limited(BudgetProducers, Long, "2147483648", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for the state of idempotent producers in all partitions of this broker. "+
				"Near it, the state that has been idle longest is evicted, and new producers are refused if none is idle."+follows),
		limited(ProducerIdleMin, Int, "120000", 0, math.MaxInt32,
			"How long, in milliseconds, a producer or transactional id must be idle before it may be evicted for lack of memory. "+
				"It should cover the clients' delivery.timeout.ms, since a retry of an evicted producer is stored again."),
		limited(BudgetGroups, Long, "4294967296", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for groups, their members and their committed offsets."+follows),
		limited(BudgetTransactions, Long, "268435456", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for transactional ids and their partitions. "+
				"Near it, the longest idle are evicted, and new ids are refused if none is idle."+follows),
		dynamic(limited(BudgetPartitions, Long, "4294967296", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for the cluster's topics and partitions and this broker's replicas. "+
				"New partitions avoid a full broker or are refused. Replicas that replace lost ones may use twice as much. "+
				"What exists is always loaded."+follows)),
		limited(BudgetCompression, Long, "1073741824", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for "+ReplicationCompression+". A link takes 4 MiB at its leader and 2 MiB at its follower, "+
				"and is not compressed while either lacks them."+follows),
		limited(BudgetSessions, Long, "1073741824", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for the MQTT sessions that this broker coordinates. "+
				"From seven eighths of it on, new persistent sessions are refused."+follows),
		limited(BudgetMailboxes, Long, "1073741824", 1<<16, math.MaxInt64,
			"The memory limit, in bytes, for the index of the messages queued for offline MQTT sessions and shared groups. "+
				"Beyond it, their messages wait in their topics."+follows),
	}
}

// fitMemory lowers the budgets that are not set, so that those of the features in use fit into MemoryLimit together.
func (p *brokerParser) fitMemory() {
	limit := p.number(MemoryLimit)
	if limit == 0 {
		return
	}
	limit = max(limit, memoryLimitMin)

	var claimed int64
	for _, b := range budgets() {
		if p.claims(b) {
			claimed += b.weight * b.percent
		}
	}

	// Unclaimed budgets are lowered too: a node without MQTT listeners may have to coordinate the sessions.
	for _, b := range budgets() {
		p.lower(b.name, limit/claimed*budgetsPercent*b.weight)
	}
	p.lower(BudgetPartitions, limit/100*partitionsPercent)
	// Compaction runs in a child process, in the part of a cgroup that the heap leaves free.
	p.lower("log.cleaner.dedupe.buffer.size", limit/10)
	p.fitRequests()
}

// claims reports whether the feature of a budget is in use.
func (p *brokerParser) claims(b budget) bool {
	if b.needs == ReplicationCompression {
		return p.compressesReplication()
	}
	return b.needs == "" || p.settings[b.needs].Value != ""
}

// fitRequests lowers the size of one request to fit a request queue that fitMemory has lowered, though never below the largest
// message. fitRequestQueue then raises the queue as far as these sizes need.
func (p *brokerParser) fitRequests() {
	if !p.isDerived(BudgetRequests) {
		return
	}
	const requestOverhead = 1 << 20
	largest := max(p.number(BudgetRequests)*4/5, p.number("message.max.bytes")+requestOverhead)
	p.lower("socket.request.max.bytes", largest)
	p.lower("millrace.produce.decoded.bytes.max", largest)
}

// lower derives a value for the setting if it is not set and its default is higher.
func (p *brokerParser) lower(name string, value int64) {
	if !p.isSet(name) && !p.bad[name] && value < p.number(name) {
		p.derive(name, value, MemoryLimit)
	}
}

func (p *brokerParser) isDerived(name string) bool {
	return p.settings[name].Origin == derivedFrom+MemoryLimit
}

// isGiven reports whether the operator has set name.
func (p *brokerParser) isGiven(name string) bool { return p.isSet(name) && !p.isDerived(name) }

func (p *brokerParser) memory() Memory {
	return Memory{
		Limit:           p.number(MemoryLimit),
		Chunks:          p.number(BudgetChunks),
		Producers:       p.number(BudgetProducers),
		Groups:          p.number(BudgetGroups),
		Transactions:    p.number(BudgetTransactions),
		Compression:     p.number(BudgetCompression),
		Partitions:      p.number(BudgetPartitions),
		ProducerIdleMin: milliseconds(p.number(ProducerIdleMin)),
	}
}

// PartitionBudgetWith returns BudgetPartitions for a broker that has these dynamic configs of its own.
func (r *Resolver) PartitionBudgetWith(own map[string]string) int64 {
	other := *r
	other.dynamic = own
	return other.broker(BudgetPartitions).Number
}
