package session_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/meta/config"
	"millrace/mqtt/offline"
	"millrace/mqtt/offline/offlinetest"
	"millrace/mqtt/packet"
	. "millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// world stands in for packages client and coordinator in the scenarios and in the simulation. It has nodes with
// connections, a coordinator with the real offline queue, one log of messages and the log of sessions. Everything that takes
// time is a step that waits in a lane.
type world struct {
	now       int64 // Unix milliseconds
	limits    config.MQTT
	clustered bool
	bytesMax  int
	epochs    [2]int64 // The current run of each node.

	queueLimits offline.Limits
	overloaded  bool // The offline queue has to postpone its optional writes.
	ticks       int

	log      []message
	logs     offlinetest.Logs // The log of sessions, and the offline queue's view of the messages.
	registry *Registry
	queue    *offlinetest.Coordinator
	conns    []*conn // until they are released or their node dies
	tokens   uint64
	steps    []step

	onAppend     func(message)
	onCommit     func()
	onAbandon    func(id string, number uint64)
	chance       func(oneIn int) bool // It always returns false in scenarios.
	tracing      bool
	tracingQueue bool
	trace        strings.Builder
}

type message struct {
	name, payload     string
	qos               byte
	publisher, serial uint64
	expiresAt         int64
	will              bool
}

// step runs after the earlier steps with the same lane and connection.
type step struct {
	lane string
	conn *conn // nil: the coordinator's
	run  func()
	fail func() // instead, if the coordinator fails first
}

const (
	laneInput   = "input"   // packets to the broker
	laneOutput  = "output"  // packets to the client
	laneCalls   = "calls"   // requests to the coordinator
	laneReplies = "replies" // and its answers
	laneRetries = "retries" // wait for the next tick
	laneWrites  = "writes"  // to the log of sessions
	laneAppends = "appends" // of messages and wills
	laneReads   = "reads"   // of the offline queue
)

const (
	worldStart      = 1_800_000_000_000
	checkpointTicks = 4
	roomyBytes      = 1 << 20 // A limit for the offline queue that is never reached.
)

func newWorld(clustered bool) *world {
	w := &world{
		now: worldStart, clustered: clustered, bytesMax: 1 << 20,
		queueLimits: offline.Limits{MessagesMax: 1000, BytesMax: roomyBytes, MemoryMax: roomyBytes},
		limits: config.MQTT{
			PacketBytesMax: 1 << 20, ReceiveMax: 1000, InflightMax: 1024,
			KeepAliveMax: 65535, SessionExpiryMax: NeverExpires, SessionsMax: 100,
		},
		onAppend:  func(message) {},
		onCommit:  func() {},
		onAbandon: func(string, uint64) {},
		chance:    func(int) bool { return false },
	}
	w.elect()
	return w
}

func (w *world) note(format string, args ...any) {
	if w.tracing {
		fmt.Fprintf(&w.trace, format+"\n", args...)
	}
}

func (w *world) since(t int64) time.Duration { return time.Duration(w.now-t) * time.Millisecond }

func (w *world) schedule(lane string, c *conn, run func()) {
	w.steps = append(w.steps, step{lane: lane, conn: c, run: run})
}

// advance runs the first step in the lane of step i, and lets all connections act on the result.
func (w *world) advance(i int) {
	i = slices.IndexFunc(w.steps, func(s step) bool { return s.lane == w.steps[i].lane && s.conn == w.steps[i].conn })
	s := w.steps[i]
	w.steps = slices.Delete(w.steps, i, i+1)
	s.run()
	w.turn()
}

func (w *world) turn() {
	for _, c := range slices.Clone(w.conns) {
		c.run()
	}
	w.queue.EndTurn()
	if w.queue.Busy() && !slices.ContainsFunc(w.steps, func(s step) bool { return s.lane == laneReads }) {
		w.schedule(laneReads, nil, func() { w.queue.Step() })
	}
}

// settle runs all steps but those of the held lanes.
func (w *world) settle(held ...string) {
	for {
		i := slices.IndexFunc(w.steps, func(s step) bool { return s.lane != laneRetries && !slices.Contains(held, s.lane) })
		if i < 0 {
			return
		}
		w.advance(i)
	}
}

// remove takes the chosen steps out and returns them.
func (w *world) remove(chosen func(step) bool) (removed []step) {
	w.steps = slices.DeleteFunc(w.steps, func(s step) bool {
		if chosen(s) {
			removed = append(removed, s)
			return true
		}
		return false
	})
	return removed
}

func (w *world) tick(elapsed time.Duration) {
	w.now += elapsed.Milliseconds()
	for _, s := range w.remove(func(s step) bool { return s.lane == laneRetries }) {
		s.run()
	}
	for _, c := range w.conns {
		c.sweep()
	}
	w.registry.Tend(w.now, func() bool { return true }, func(id string, d Decision) { w.take(id, d, func(Status) {}) })
	w.ticks++
	w.queue.Office.Tick(w.now, w.ticks%checkpointTicks == 0)
	w.turn()
}

func (w *world) append(m message) {
	w.note("log += %s %s", m.name, m.payload)
	w.onAppend(m)
	w.produce(m)
}

// produce appends a message without a trace or a check, as for a client that is not part of the world.
func (w *world) produce(m message) {
	w.log = append(w.log, m)
	w.logs.Messages = append(w.logs.Messages, offlinetest.Message{Name: m.name, QoS: m.qos})
}

func (w *world) alive(a Address) bool { return w.epochs[a.Node] == a.Epoch }

// elect starts a coordinator on what is committed. The writes and wills of the one before are lost.
func (w *world) elect() {
	for _, s := range w.remove(func(s step) bool { return s.fail != nil }) {
		s.fail()
	}
	if w.queue != nil {
		w.queue.Stop()
	}
	// With one bucket, the order of Tend does not depend on the table's hash.
	w.registry = &Registry{
		Table: NewTable(1), SessionsMax: w.limits.SessionsMax, BytesMax: int64(w.bytesMax), Clustered: w.clustered, Alive: w.alive,
	}
	w.queue = offlinetest.NewCoordinator(offlinetest.Options{
		Logs: &w.logs, Table: w.registry, Limits: w.queueLimits,
		Now:        func() int64 { return w.now },
		Submit:     func(commit, fail func()) { w.steps = append(w.steps, step{lane: laneWrites, run: commit, fail: fail}) },
		Slow:       func() bool { return w.chance(5) },
		Overloaded: func() bool { return w.overloaded },
		OnCommit: func(key string, value []byte, offset int64) {
			if strings.HasPrefix(key, stored.InternalKey) && w.tracingQueue {
				w.note("sessions[%d] = %q: %x", offset, key, value)
			}
			w.onCommit()
		},
		OnAbandon: func(id string) {
			s, _ := w.registry.Get(id)
			w.note("the coordinator abandons session %s", id)
			w.onAbandon(id, s.Number)
		},
	})
}

// crash kills a node and starts it again. Its calls may still arrive, but not its appends, which leaders fence.
func (w *world) crash(node int32) {
	w.epochs[node]++
	var evictors []func()
	w.conns = slices.DeleteFunc(w.conns, func(c *conn) bool {
		if c.holder.Node != node {
			return false
		}
		w.remove(func(s step) bool { return s.conn == c && s.lane != laneCalls && s.lane != laneOutput })
		c.dead, evictors = true, append(evictors, c.evictors...)
		if !c.closed {
			c.closed, c.heard = true, w.now
			c.transmit([]wire{{}})
		}
		return true
	})
	for _, done := range evictors {
		done()
	}
	w.registry.NodesChanged()
	if !w.clustered {
		w.remove(func(s step) bool { return s.lane == laneCalls })
		w.elect()
	}
}

// fence takes the sessions from a node that was cut off but lives on, so that its connections still hand them back.
func (w *world) fence(node int32) {
	w.epochs[node]++
	for _, c := range w.conns {
		if c.holder.Node == node {
			c.Fence()
			c.end(packet.Unavailable)
		}
	}
	w.registry.NodesChanged()
}

// take is the coordinator's part in a decision.
func (w *world) take(id string, d Decision, done func(Status)) {
	s, retry := d.Record, func() { done(Retry) }
	switch d.Step {
	case Nothing:
		done(d.Status)
	case PublishWill:
		name, payload, _ := strings.Cut(string(w.registry.TakeWill(id, &s)), " ")
		w.steps = append(w.steps, step{lane: laneAppends, fail: retry, run: func() {
			w.append(message{name: name, payload: payload, qos: 1, will: true})
			w.registry.WillDone(id, &s)
			w.take(id, Decision{d.Status, Store, s}, done)
		}})
	case Store:
		w.queue.Store(id, s, func(committed bool) {
			if committed {
				done(d.Status)
			} else {
				retry()
			}
		})
	}
}

// request is a call to the coordinator.
type request struct {
	decide  func(repeated bool) Decision
	stalled []stored.Position // The deliveries to copy once the decision is committed.
}

// response is the coordinator's answer to a request.
type response struct {
	Record
	copies offline.Redirects
}

// ask repeats a request of c until it has a definite answer, or with Gone until *cancelled.
func (w *world) ask(c *conn, cancelled *bool, q request, done func(Status, response)) {
	var attempt func(repeated bool)
	attempt = func(repeated bool) {
		w.schedule(laneCalls, c, func() {
			d := q.decide(repeated)
			answer := response{Record: Record{Number: d.Record.Number, Token: d.Record.Token, Body: slices.Clone(d.Record.Body)}}
			reply := func(s Status) {
				switch {
				case c.dead:
				case s != Retry:
					w.schedule(laneReplies, c, func() { done(s, answer) })
				case *cmp.Or(cancelled, new(false)):
					w.schedule(laneReplies, c, func() { done(Gone, response{}) })
				default:
					w.schedule(laneRetries, c, func() { attempt(true) })
				}
			}
			if w.chance(20) { // the call times out, but is served
				reply(Retry)
				reply = func(Status) {}
			}
			w.take(c.id, d, func(s Status) {
				if s != OK || len(q.stalled) == 0 {
					reply(s)
					return
				}
				w.queue.Rescue(c.id, c.token, q.stalled, func(s Status, copies offline.Redirects) {
					answer.copies = copies
					reply(s)
				})
			})
		})
	}
	attempt(false)
}
