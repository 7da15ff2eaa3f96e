package node

import (
	"cmp"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/node/quota"
)

// ClientReading is the counts of one user and client id at one moment.
type ClientReading struct {
	User, ID      string        // The id is truncated to 256 bytes. Either may be Others.
	Address       string        // The host of the newest connection.
	Connections   int           // That are open.
	Quotas        *quota.Client // Those that last throttled it, or nil.
	Total, Recent Activity      // Since the start, and since the earlier reading.
	Flows         []FlowReading
	APIs          APIReading // Since the earlier reading.

	source    *clientCounts
	apiTotals APIReading
}

// Activity is what a client has done, apart from its flows.
type Activity struct {
	Requests  int64
	Opened    int64                       // Connections.
	Throttled [clientQuotas]time.Duration // By cluster.QuotaKey.
}

// FlowReading is the counts of a Flow at one moment.
type FlowReading struct {
	Topic         model.TopicID // Zero stands for Others.
	Total, Recent FlowCounts

	source *Flow
}

// FlowCounts holds the values of the fields of a Flow.
type FlowCounts struct {
	Produced, Fetched, Stored int64
	Batches, Records          int64
	Decoded, DecodedStored    int64
	Backlog                   int64
}

// Read returns the counts of all clients, in the order in which they last connected. earlier is a previous result, or nil.
//
// Subtracting totals by name would not give Recent. An entry that is freed adds all its past to another, which would look like a
// burst, and one that returns starts from zero. So what was read of an entry is subtracted from whichever has its counts now.
func (c *Clients) Read(earlier []ClientReading) []ClientReading {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	all := make([]ClientReading, 0, len(c.byKey))
	for _, counts := range c.byKey {
		all = append(all, counts.readLocked(now))
	}
	slices.SortFunc(all, func(a, b ClientReading) int {
		return cmp.Or(cmp.Compare(a.source.joined, b.source.joined), cmp.Compare(a.User, b.User))
	})

	if len(earlier) > 0 {
		c.subtractLocked(all, earlier)
	}
	return all
}

func (c *clientCounts) readLocked(now time.Time) ClientReading {
	r := ClientReading{User: c.user, ID: c.id, Address: HostOf(c.address), Connections: c.connections, source: c}
	r.Total = Activity{Requests: c.requests.Load(), Opened: c.opened}
	r.Total.Throttled, r.Quotas = c.throttles.read(now)
	r.Recent = r.Total
	r.apiTotals = c.apis.read()
	r.APIs = r.apiTotals

	r.Flows = make([]FlowReading, 0, 1+len(c.flows))
	r.Flows = append(r.Flows, c.rest.read(model.TopicID{}))
	for topic, flow := range c.flows {
		r.Flows = append(r.Flows, flow.read(topic))
	}
	return r
}

func (f *Flow) read(topic model.TopicID) FlowReading {
	total := FlowCounts{
		Produced: f.Produced.Load(), Fetched: f.Fetched.Load(), Stored: f.Stored.Load(),
		Batches: f.Batches.Load(), Records: f.Records.Load(),
		Decoded: f.Decoded.Load(), DecodedStored: f.DecodedStored.Load(),
		Backlog: f.Backlog.Load(),
	}
	return FlowReading{Topic: topic, Total: total, Recent: total, source: f}
}

func (c *Clients) subtractLocked(all, earlier []ClientReading) {
	activities := make(map[*clientCounts]*Activity, len(all))
	apis := make(map[*clientCounts]*APIReading, len(all))
	flows := make(map[*Flow]*FlowCounts, len(all)+c.flows.Total())
	for i := range all {
		r := &all[i]
		activities[r.source] = &r.Recent
		apis[r.source] = &r.APIs
		for j := range r.Flows {
			flows[r.Flows[j].source] = &r.Flows[j].Recent
		}
	}

	for _, old := range earlier {
		// The entry of Others that inherits is never evicted.
		if recent := activities[cmp.Or(old.source.heir, old.source)]; recent != nil {
			recent.subtract(old.Total)
		}
		if recent := apis[old.source]; recent != nil {
			*recent = recent.since(old.apiTotals)
		}
		for _, flow := range old.Flows {
			if recent := flows[flow.source.lastHeirLocked()]; recent != nil {
				recent.subtract(flow.Total)
			}
		}
	}
}

func (f *Flow) lastHeirLocked() *Flow {
	for f.heir != nil {
		f = f.heir
	}
	return f
}

func (a *Activity) subtract(old Activity) {
	a.Requests -= old.Requests
	a.Opened -= old.Opened
	for key := range a.Throttled {
		a.Throttled[key] -= old.Throttled[key]
	}
}

func (f *FlowCounts) subtract(old FlowCounts) {
	f.Produced -= old.Produced
	f.Fetched -= old.Fetched
	f.Stored -= old.Stored
	f.Batches -= old.Batches
	f.Records -= old.Records
	f.Decoded -= old.Decoded
	f.DecodedStored -= old.DecodedStored
	f.Backlog -= old.Backlog
}
