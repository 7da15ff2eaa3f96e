package offlinetest

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/offline"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// Options are the surroundings of a Coordinator.
type Options struct {
	Logs   *Logs
	Table  *session.Registry // An empty registry, which NewCoordinator fills.
	Limits offline.Limits
	Now    func() int64
	// Submit takes a write to mqtt.sessions. The caller later calls commit for the writes in order, or fail for those that
	// are lost with the coordinator.
	Submit func(commit, fail func())
	// Slow reports whether a read has to wait for the next Step, and Overloaded whether optional writes have to wait.
	Slow, Overloaded func() bool
	// OnCommit is called after each write is committed, and OnAbandon before a session is ended for lost messages.
	OnCommit  func(key string, value []byte, offset int64)
	OnAbandon func(id string)
}

// Coordinator runs an offline.Office for one term. It implements offline.Logs and offline.Effects.
type Coordinator struct {
	Office *offline.Office

	o        Options
	tail     int64 // The next offset that the live readers are offered.
	readers  []*reader
	rescues  []*offline.Rescue
	deferred []func(now int64)
}

// NewCoordinator starts a coordinator from the committed logs.
func NewCoordinator(o Options) *Coordinator {
	c := &Coordinator{o: o}
	c.Office = offline.NewOffice(offline.Options{
		Limits: o.Limits, Table: o.Table, Home: Home, Logs: c, Effects: c, EncodeCopy: encodeCopy,
		NewNumber: func() uint64 {
			o.Logs.numbers++
			return o.Logs.numbers
		},
	})
	for _, offset := range o.Logs.offsets() {
		if r := o.Logs.records[offset]; !c.Office.Replay(r.key, r.value, offset) {
			o.Table.Put(r.key, r.value)
		}
	}
	c.Office.Start()
	return c
}

// Store stores a session. done gets whether the write was committed, or true at once if the session is not logged.
func (c *Coordinator) Store(id string, s session.Record, done func(committed bool)) {
	c.Office.Store(c.o.Now(), id, &s, func(value []byte) {
		if s.Logged() {
			c.Write([]byte(id), value, func(committed bool, _ int64) { done(committed) })
		}
	})
	if !s.Logged() {
		done(true)
	}
}

// Rescue copies deliveries of the connection with a token, and stores its session so that it refers to the copies.
func (c *Coordinator) Rescue(id string, token uint64, wanted []stored.Position, done func(session.Status, offline.Redirects)) {
	failed := false
	finish := func(made offline.Rescued) {
		d := c.o.Table.Check(id, token)
		if failed {
			d.Status = session.Retry
		}
		if d.Status != session.OK {
			c.Office.Discard(made)
			done(d.Status, nil)
			return
		}
		copies, ok := c.Office.AssignToSession(id, &d.Record, made)
		if !ok {
			done(session.OK, nil)
			return
		}
		c.Store(id, d.Record, func(committed bool) {
			if committed {
				done(session.OK, copies)
			} else {
				done(session.Retry, nil)
			}
		})
	}
	r := c.Office.NewRescue(id, wanted, source{c}, func(made offline.Rescued) {
		c.deferred = append(c.deferred, func(now int64) {
			failed = now < 0
			finish(made)
		})
	})
	c.rescues = append(c.rescues, r)
}

// Stop ends the term. The caller must already have failed the writes that were not committed.
func (c *Coordinator) Stop() {
	c.Office.Stop()
	for _, r := range c.rescues {
		r.Stop()
	}
	for _, f := range c.deferred {
		f(-1)
	}
}

// EndTurn runs the work that was deferred.
func (c *Coordinator) EndTurn() {
	for len(c.deferred) > 0 {
		f := c.deferred[0]
		c.deferred = c.deferred[1:]
		f(c.o.Now())
	}
}

// Busy reports whether Step has anything to do.
func (c *Coordinator) Busy() bool {
	woken := slices.ContainsFunc(c.readers, func(r *reader) bool { return r.woken })
	return woken || len(c.rescues) > 0 || c.tailing() && c.tail < c.o.Logs.End()
}

// Step moves the tail on by one record, and runs the readers that were woken and the rescues.
func (c *Coordinator) Step() {
	if c.tailing() && c.tail < c.o.Logs.End() {
		c.advanceTail()
	}
	for _, r := range slices.Clone(c.readers) {
		if r.woken {
			r.run()
		}
	}
	for _, r := range c.rescues {
		r.Run()
	}
	c.rescues = slices.DeleteFunc(c.rescues, (*offline.Rescue).Over)
	c.EndTurn()
}

func (c *Coordinator) tailing() bool {
	return slices.ContainsFunc(c.readers, func(r *reader) bool { return r.live })
}

func (c *Coordinator) advanceTail() {
	start := c.o.Logs.Start
	for _, r := range slices.Clone(c.readers) {
		switch {
		case !r.live:
		case r.offset() < start:
			r.mailbox.Overtaken(Topic, start-r.offset(), r.owes())
		case r.offset() > c.tail || r.qos(c.tail) == 0:
		case r.mailbox.Full():
			r.live, r.next, r.woken = false, c.tail, true
		default:
			r.accept(c.tail)
		}
	}
	c.tail = max(c.tail+1, start)
}

// Overloaded implements offline.Logs.
func (c *Coordinator) Overloaded() bool { return c.o.Overloaded() }

// Expires implements offline.Logs.
func (c *Coordinator) Expires(id model.ShardID) bool { return id == Topic }

// Extent implements offline.Logs.
func (c *Coordinator) Extent(model.ShardID) stored.Extent {
	return stored.Extent{Start: c.o.Logs.Start, End: c.o.Logs.End()}
}

// Starts implements offline.Logs.
func (c *Coordinator) Starts(s *stored.State, subscriptions []stored.Subscription) []stored.Position {
	if len(subscriptions) == 0 {
		return nil
	}
	return slices.Clone(s.Positions)
}

// Tails implements offline.Logs.
func (c *Coordinator) Tails(yield func(stored.Position) bool) {
	if c.tailing() {
		yield(stored.Position{Shard: Topic, Offset: c.tail})
	}
}

// Write implements offline.Effects.
func (c *Coordinator) Write(key, value []byte, done func(committed bool, offset int64)) {
	if done == nil {
		done = func(bool, int64) {}
	}
	c.o.Submit(func() {
		offset := c.o.Logs.commit(string(key), value)
		c.o.OnCommit(string(key), value, offset)
		done(true, offset)
	}, func() { done(false, -1) })
}

// WriteSession implements offline.Effects.
func (c *Coordinator) WriteSession(id string, _ session.Record, value []byte) {
	c.Write([]byte(id), value, nil)
}

// OpenReader implements offline.Effects.
func (c *Coordinator) OpenReader(m *offline.Mailbox, _ uint64, s *stored.State) offline.Reader {
	r := &reader{source: source{c}, mailbox: m, subscriptions: s.Subscriptions, woken: true}
	if p, ok := stored.Search(s.Positions, Topic); ok {
		r.next = p.Offset
	}
	c.readers = append(c.readers, r)
	return r
}

// Defer implements offline.Effects.
func (c *Coordinator) Defer(f func(now int64)) {
	c.deferred = append(c.deferred, func(now int64) {
		if now >= 0 { // Stop passes -1.
			f(now)
		}
	})
}

// Overtaken implements offline.Effects.
func (c *Coordinator) Overtaken(model.ShardID, int64) {}

// Abandoned implements offline.Effects.
func (c *Coordinator) Abandoned(id string, _ int, _ int64) { c.o.OnAbandon(id) }

// MailboxRefused implements offline.Effects.
func (c *Coordinator) MailboxRefused(string) {}
