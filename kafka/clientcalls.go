package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These classify the gap between the response to a Produce and the next one on its connection. No round trip is shorter than the
// first, and one within a region is shorter than the second.
const (
	roundTripMin = 15 * time.Microsecond
	roundTripMax = 2 * time.Millisecond
)

// countCall counts an answered request for its client. took is the time since it was received. It reads no clock.
func (e *exchange) countCall(took time.Duration) {
	calls := e.conn.client.Calls(e.api.key)
	calls.Requests.Add(1)

	if key := kmsg.Key(e.api.key); key != kmsg.JoinGroup && key != kmsg.SyncGroup { // These wait for other members.
		queued := e.started.Sub(e.Received)
		calls.Nanos.Add(int64(max(took-queued-e.waited-e.replicated, 0)))
	}
}

// countProduce records whether a Produce has waited for the response to the one before it.
func (p *produceRequest) countProduce(took time.Duration) {
	c := p.e.conn
	switch gap := p.e.Received.Sub(c.produceAnswered); {
	case gap < roundTripMin, p.acks == acksNone:
		c.client.Calls(keyProduce).Pipelined.Add(1)
	case gap < roundTripMax:
		c.client.Calls(keyProduce).Prompt.Add(1)
	}
	c.produceAnswered = p.e.Received.Add(took)
}

// countFetch records how a Fetch has read, and whether it was in vain.
func (f *fetchRequest) countFetch() {
	if f.bytes == 0 {
		f.e.conn.client.Calls(keyFetch).Empty.Add(1)
	}
	if f.readCommitted {
		f.e.conn.client.Calls(keyFetch).Committed.Add(1)
	}
}
