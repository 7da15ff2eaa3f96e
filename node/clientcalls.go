package node

import (
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
)

const (
	// apiKeysMax lies above the key of every API of the Kafka protocol.
	apiKeysMax = 128
	// refusalsMax limits the pairs of API and error that are counted for one client. Further ones are not counted.
	refusalsMax = 32
)

// Calls counts the answered requests of one client in one API.
type Calls struct {
	Requests atomic.Int64
	// Nanos is their processing time: from the start of each to its response, without the waits for records, for fsyncs of the log,
	// for followers and for other members of a group.
	Nanos atomic.Int64

	Empty, Committed  atomic.Int64 // Fetches that got no records, and those with read_committed.
	Pipelined, Prompt atomic.Int64 // Produce requests that did not wait for the response before, and those that followed it at once.
}

// CallCounts holds the values of the fields of Calls.
type CallCounts struct{ Requests, Nanos, Empty, Committed, Pipelined, Prompt int64 }

func (c *Calls) read() CallCounts {
	return CallCounts{c.Requests.Load(), c.Nanos.Load(), c.Empty.Load(), c.Committed.Load(), c.Pipelined.Load(), c.Prompt.Load()}
}

func (c CallCounts) minus(old CallCounts) CallCounts {
	return CallCounts{
		Requests: c.Requests - old.Requests, Nanos: c.Nanos - old.Nanos,
		Empty: c.Empty - old.Empty, Committed: c.Committed - old.Committed,
		Pipelined: c.Pipelined - old.Pipelined, Prompt: c.Prompt - old.Prompt,
	}
}

// Refusal is an error code in the responses of an API.
type Refusal struct{ API, Code int16 }

// Refused describes the requests that got one Refusal.
type Refused struct {
	Requests int64
	Latest   RefusedRequest
}

// RefusedRequest says what was refused. Only the latest is kept, so that names which a client makes up take no more memory.
type RefusedRequest struct {
	Topic string // That had the error, if any.

	// These are set for a failed login.
	Host netip.Addr
	User string // Empty unless the user exists.
}

// apiCounts holds a client's counts by API. Unlike its bytes, they end with its entry.
type apiCounts struct {
	calls [apiKeysMax]atomic.Pointer[Calls]

	mu       sync.Mutex
	refusals map[Refusal]Refused
}

// Calls returns the counts of an API. Only a client's first call for it allocates.
func (t *Tally) Calls(api int16) *Calls {
	if t.counts == nil {
		return new(Calls)
	}
	slot := &t.counts.apis.calls[api]
	if slot.Load() == nil {
		slot.CompareAndSwap(nil, new(Calls))
	}
	return slot.Load()
}

// Refused counts a request that was answered with an error.
func (t *Tally) Refused(r Refusal, request RefusedRequest) {
	if t.counts == nil {
		return
	}
	a := &t.counts.apis
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.refusals == nil {
		a.refusals = map[Refusal]Refused{}
	}
	if old, known := a.refusals[r]; known || len(a.refusals) < refusalsMax {
		a.refusals[r] = Refused{old.Requests + 1, request}
	}
}

// APIReading is a client's counts by API.
type APIReading struct {
	Calls    map[int16]CallCounts
	Refusals map[Refusal]Refused
}

func (a *apiCounts) read() APIReading {
	r := APIReading{Calls: map[int16]CallCounts{}}
	for api := range a.calls {
		if c := a.calls[api].Load(); c != nil {
			r.Calls[int16(api)] = c.read()
		}
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	r.Refusals = maps.Clone(a.refusals)
	return r
}

// since returns the counts that have grown since an earlier reading.
func (r APIReading) since(old APIReading) APIReading {
	recent := APIReading{map[int16]CallCounts{}, map[Refusal]Refused{}}
	for api, c := range r.Calls {
		if grown := c.minus(old.Calls[api]); grown.Requests > 0 {
			recent.Calls[api] = grown
		}
	}
	for refusal, refused := range r.Refusals {
		if grown := refused.Requests - old.Refusals[refusal].Requests; grown > 0 {
			recent.Refusals[refusal] = Refused{grown, refused.Latest}
		}
	}
	return recent
}
