package session

import (
	"time"

	"millrace/mqtt/packet"
)

const (
	connectTimeout = 10 * time.Second // The limit from the TCP connection to CONNECT, and again from there to CONNACK.
	releaseTimeout = 10 * time.Second // How long a closed connection keeps its session for publishes in flight.
	// takeoverDelay, in seconds, holds back the will of an evicted connection until its successor has acquired the session.
	takeoverDelay = 10
)

// Phase is the stage that a connection has reached with its session.
type Phase uint8

// The phases, in order. A connection that closes early skips some.
const (
	New       Phase = iota // before CONNECT is accepted
	Acquiring              // before CONNACK
	Serving
	Releasing
)

// Client is the protocol state of one connection. The zero Client awaits CONNECT. It outlives the socket until the
// session is released.
type Client[D Delivery[D]] struct {
	Terms
	Aliases Aliases
	inbound
	outbound[D]
	saves
	phase     Phase
	fenced    bool
	throttled bool
}

// Progress is the part of a stored session that a Client keeps, apart from its deliveries in flight.
type Progress struct {
	LastID   uint16             // The last packet identifier that was given to a delivery.
	Serial   uint64             // The number of QoS 2 messages that the client has published.
	Received map[uint16]Receipt // The receipts that await PUBREL, by packet identifier.
}

// Phase returns the phase.
func (c *Client[D]) Phase() Phase { return c.phase }

// Acquire records that the coordinator is being asked for the session. Call EndCall when it has answered.
func (c *Client[D]) Acquire() { c.phase, c.calling = Acquiring, true }

// Resume starts serving the session, which is new if p is zero. The caller queues the session's stored deliveries.
func (c *Client[D]) Resume(p Progress) {
	c.phase, c.idsWrapped = Serving, true
	c.lastID, c.serial, c.received = p.LastID, p.Serial, p.Received
}

// Progress returns the state to store with the session. The result shares its map with the Client.
func (c *Client[D]) Progress() Progress { return Progress{c.lastID, c.serial, c.received} }

// Timeout returns the reason for closing a connection that has been silent for the given time, or Success if there is none.
func (c *Client[D]) Timeout(silent time.Duration) packet.Reason {
	switch {
	case c.phase < Serving && silent > connectTimeout:
		return packet.Unavailable
	case c.phase == Serving && c.KeepAlive > 0 && silent > time.Duration(c.KeepAlive)*1500*time.Millisecond:
		return packet.KeepAliveTimeout
	}
	return packet.Success
}

// Evict records that the connection is being closed for a successor, whose CONNECT then decides whether the will is published.
func (c *Client[D]) Evict() { c.WillDelay = max(c.WillDelay, takeoverDelay) }

// Fence records that the node has lost its sessions, so that another connection may already be serving this one.
func (c *Client[D]) Fence() { c.fenced = true }

// Fenced reports whether the client's messages must no longer be appended.
func (c *Client[D]) Fenced() bool { return c.fenced }

// Farewell returns the packet that tells the client why the server closes the connection, or nil.
func (c *Client[D]) Farewell(reason packet.Reason) []byte {
	switch {
	case reason == packet.Success, c.Version == 0:
		return nil
	case c.phase == Serving:
		return packet.AppendDisconnect(nil, c.Version, reason)
	case reason == packet.ShuttingDown, reason == packet.TakenOver: // CONNACK has neither
		reason = packet.Unavailable
	}
	return packet.AppendConnack(nil, c.Version, false, reason, nil)
}

// MayRelease reports whether a connection that has been closed for the given time can hand its session back now. It waits for
// publishes in flight, which must precede the will and whatever the client sends next. For QoS 2 it waits without limit,
// because the next connection would not find the message in the log yet and would store its retransmission.
func (c *Client[D]) MayRelease(closedFor time.Duration) bool {
	if c.phase == Releasing || c.calling {
		return false
	}
	return c.Settled() || closedFor >= releaseTimeout && !c.appendsExactlyOnce()
}

// Handback says what a closed connection has to tell the coordinator.
type Handback struct {
	Acquired    bool // If false, the coordinator was never asked for the session and need not be told.
	DiscardWill bool
	SaveState   bool
}

// Release moves the connection to its last phase, and returns what to tell the coordinator.
func (c *Client[D]) Release() Handback {
	was := c.phase
	c.phase = Releasing
	return Handback{Acquired: was != New, DiscardWill: !c.HasWill || was != Serving, SaveState: was == Serving && c.Persistent()}
}

// Trim frees the memory that an idle client does not need.
func (c *Client[D]) Trim() {
	c.answers.Trim(16)
	c.inflight.Trim(2)
}
