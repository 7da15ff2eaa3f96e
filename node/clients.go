package node

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/model"
	"millrace/internal/fair"
	"millrace/meta/cluster"
	"millrace/perf"
)

const (
	// clientsMax limits the pairs of user and client id that are counted individually. At the limit, those without a connection are
	// summed by user; if there are none, further ids share that entry.
	clientsMax = 1000
	// flowsMax limits their counts by topic. Further topics share one count for each client.
	flowsMax = 20_000
	// cachedFlowsMax bounds what a connection remembers of topics that may have been deleted.
	cachedFlowsMax = 4096

	// clientNameMax is the length in bytes at which a client id is truncated.
	clientNameMax = 256
)

// Others stands for the users, client ids or topics that are beyond a limit.
const Others = "(others)"

// MQTTClients is the client id under which all MQTT connections of a user count, since there may be millions.
const MQTTClients = "(MQTT)"

// Flow counts the bytes between one client of one user and one topic.
type Flow struct {
	Produced, Fetched atomic.Int64 // as on the wire
	Stored            atomic.Int64 // what was produced, as in one replica's log
	Batches, Records  atomic.Int64 // produced by Kafka clients
	// Decoded is the part of Produced that arrived compressed and was stored decompressed, and DecodedStored its part of Stored.
	Decoded, DecodedStored atomic.Int64
	// Backlog is the part of Fetched that may have come from the disk, because the client was behind.
	Backlog atomic.Int64

	heir *Flow // The flow that has taken over its counts. Guarded by Clients.mu.
}

type clientKey struct{ user, id string }

type clientCounts struct {
	clientKey
	requests  perf.Counter
	throttles throttles
	apis      apiCounts

	// Guarded by Clients.mu.
	connections int
	opened      int64         // connections so far
	heir        *clientCounts // the entry that has taken over its counts
	address     string        // host:port
	joined      uint64
	flows       map[model.TopicID]*Flow
	versions    versionUses
	rest        Flow // of further topics, and of deleted ones
}

// Clients tracks traffic by user, client id and topic. The zero value is ready.
type Clients struct {
	mu             sync.Mutex
	byKey          map[clientKey]*clientCounts
	entries, flows fair.Pool
	joins          uint64
}

// Tally is a connection's way to its counts. It belongs to one event loop. The zero value has not joined.
type Tally struct {
	clientKey
	clients *Clients
	counts  *clientCounts
	left    bool

	lastTopic model.TopicID
	last      *Flow
	flows     map[model.TopicID]*Flow // Made for the second topic.
}

// Is reports whether t has joined as the given user and client id.
func (t *Tally) Is(user string, id []byte) bool {
	return t.counts != nil && t.id == string(id[:min(len(id), clientNameMax)]) && t.user == user
}

// ID returns the client id.
func (t *Tally) ID() string { return t.id }

// Request counts a request.
func (t *Tally) Request() { t.counts.requests.Add(1) }

// Flow returns the counts of a topic that exists. Only the first call for a topic locks or allocates.
func (t *Tally) Flow(topic model.TopicID) *Flow {
	if t.last != nil && t.lastTopic == topic {
		return t.last
	}
	flow := t.flows[topic]
	if flow == nil {
		flow = t.clients.flow(t.counts, topic)
		if t.last != nil {
			if t.flows == nil || len(t.flows) >= cachedFlowsMax {
				t.flows = map[model.TopicID]*Flow{t.lastTopic: t.last}
			}
			t.flows[topic] = flow
		}
	}
	t.lastTopic, t.last = topic, flow
	return flow
}

// Leave stops counting a connection, if it has joined. Requests that are still open may go on using t.
func (t *Tally) Leave() {
	if t.counts != nil && !t.left {
		t.clients.mu.Lock()
		defer t.clients.mu.Unlock()
		t.counts.connections--
		t.left = true
	}
}

// Join makes a connection count for a user and a client id from now on.
func (c *Clients) Join(t *Tally, user string, id []byte, address string) {
	t.Leave()
	key := clientKey{user, string(id[:min(len(id), clientNameMax)])}
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.byKey[key]
	if counts == nil {
		counts = c.addLocked(key)
	}
	if t.counts == nil || t.user != user { // A connection that only changes its client id is not new.
		counts.opened++
	}
	c.joins++
	counts.connections, counts.address, counts.joined = counts.connections+1, address, c.joins
	*t = Tally{clientKey: key, clients: c, counts: counts}
}

func (c *Clients) addLocked(key clientKey) *clientCounts {
	if c.byKey == nil {
		c.byKey, c.entries.Max, c.flows.Max = map[clientKey]*clientCounts{}, clientsMax, flowsMax
	}
	if !c.entries.Fits(key.user, 1) {
		c.evictLocked(func(user string) bool { return user == key.user })
	}
	if !c.entries.Fits(key.user, 1) && c.entries.Total() >= clientsMax {
		c.evictLocked(func(string) bool { return true })
	}
	if !c.entries.Fits(key.user, 1) {
		return c.othersLocked(key.user)
	}
	return c.entryLocked(key)
}

func (c *Clients) entryLocked(key clientKey) *clientCounts {
	if c.byKey[key] == nil {
		c.entries.Add(key.user, 1)
		c.byKey[key] = &clientCounts{clientKey: key, flows: map[model.TopicID]*Flow{}}
	}
	return c.byKey[key]
}

// othersLocked returns the entry that a user's further clients share.
func (c *Clients) othersLocked(user string) *clientCounts {
	if c.byKey[clientKey{user, Others}] == nil && c.entries.Total() >= 2*clientsMax {
		user = Others
	}
	return c.entryLocked(clientKey{user, Others})
}

// evictLocked frees the entries without a connection of some users. What they have counted stays in their users' totals. Some that
// have used old versions stay, since a nightly job must be found by its name.
func (c *Clients) evictLocked(ofUser func(string) bool) {
	keptOld := 0
	for _, old := range slices.Collect(maps.Values(c.byKey)) {
		if old.connections > 0 || !ofUser(old.user) || old.id == Others && !old.empty() {
			continue
		} else if len(old.versions) > 0 && keptOld < idleOldClientsMax {
			keptOld++
			continue
		}
		delete(c.byKey, old.clientKey)
		c.entries.Add(old.user, -1)
		c.flows.Add(old.user, -len(old.flows))
		if old.empty() {
			continue
		}
		others := c.othersLocked(old.user)
		others.inherit(old)
		for topic, flow := range old.flows {
			c.flowLocked(others, topic).inherit(flow)
		}
		for use, v := range old.versions {
			others.versions.add(use, v)
		}
	}
}

func (c *clientCounts) empty() bool {
	return len(c.flows)+len(c.versions) == 0 && c.rest.Produced.Load()+c.rest.Fetched.Load() == 0
}

// inherit takes over the counts of an evicted entry, except those by topic and by version.
func (c *clientCounts) inherit(old *clientCounts) {
	old.heir = c
	c.opened += old.opened
	c.requests.Add(old.requests.Load())
	c.throttles.inherit(&old.throttles)
	c.rest.inherit(&old.rest)
}

// inherit takes over the counts of a flow that is freed.
func (f *Flow) inherit(old *Flow) {
	old.heir = f
	f.Produced.Add(old.Produced.Load())
	f.Fetched.Add(old.Fetched.Load())
	f.Stored.Add(old.Stored.Load())
	f.Batches.Add(old.Batches.Load())
	f.Records.Add(old.Records.Load())
	f.Decoded.Add(old.Decoded.Load())
	f.DecodedStored.Add(old.DecodedStored.Load())
	f.Backlog.Add(old.Backlog.Load())
}

func (c *Clients) flow(of *clientCounts, topic model.TopicID) *Flow {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flowLocked(of, topic)
}

func (c *Clients) flowLocked(of *clientCounts, topic model.TopicID) *Flow {
	if of.flows[topic] == nil && c.byKey[of.clientKey] == of && c.flows.Take(of.user, 1) {
		of.flows[topic] = new(Flow)
	}
	return cmp.Or(of.flows[topic], &of.rest)
}

// forgetDeleted frees the counts of deleted topics, and keeps their clients' totals.
func (c *Clients) forgetDeleted(d cluster.Delta) {
	if !slices.ContainsFunc(d.Topics, func(change cluster.TopicChange) bool { return change.New == nil }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, counts := range c.byKey {
		for topic, flow := range counts.flows {
			if d.Image.TopicByID(topic) == nil {
				counts.rest.inherit(flow)
				delete(counts.flows, topic)
				c.flows.Add(counts.user, -1)
			}
		}
	}
}

// HostOf returns an address without its port.
func HostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
