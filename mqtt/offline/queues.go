package offline

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/internal/fifo"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

const (
	// sessionDivisor is the divisor of Limits.BytesMax that gives the limit for one session or shared group.
	sessionDivisor = 16

	// tickOpensMax is how many stored sessions one tick examines after a failover.
	tickOpensMax = 5000
)

// Limits are the settings of the offline queue.
type Limits struct {
	MessagesMax int   // millrace.mqtt.queue.messages.max, for each session
	BytesMax    int64 // millrace.mqtt.queue.bytes.max, for all sessions together
	MemoryMax   int64 // millrace.mqtt.queue.index.bytes.max, the budget for Office.Memory
}

// Logs provides the facts about the logs that the rules depend on. Its methods return at once and change nothing.
type Logs interface {
	// Overloaded reports whether so many writes to mqtt.sessions are uncommitted that optional ones should wait.
	Overloaded() bool
	// Expires reports whether retention may delete records of a partition. It is false for mqtt.sessions and for a
	// partition that no longer exists.
	Expires(id model.ShardID) bool
	// Extent returns the offsets that a partition is known to have.
	Extent(id model.ShardID) stored.Extent
	// Starts returns where a stored session continues reading in each partition that some of its subscriptions can match.
	// The result is sorted by stored.CompareShards.
	Starts(s *stored.State, subscriptions []stored.Subscription) []stored.Position
	// Tails yields, for each partition that is being tailed, the next record that its tail will offer to the mailboxes.
	Tails(yield func(stored.Position) bool)
}

// Effects carries out the decisions of an Office. No method may call back into the Office before it returns.
type Effects interface {
	// Write appends a record to mqtt.sessions, where a nil value deletes the key. Records are committed in the order of
	// the calls to Write and WriteSession. done, which may be nil, later gets the outcome and the record's offset.
	Write(key, value []byte, done func(committed bool, offset int64))
	// WriteSession appends a session that the Office has put into the table. value is nil if the session has ended.
	WriteSession(id string, s session.Record, value []byte)
	// OpenReader starts a Reader that continues from a stored state and feeds m. number is the session's number.
	OpenReader(m *Mailbox, number uint64, s *stored.State) Reader
	// Defer runs f with the current time once the present event has been handled, unless the Office has stopped by then.
	Defer(f func(now int64))
	// Overtaken reports that retention deleted records of a partition before a session had examined them.
	Overtaken(id model.ShardID, records int64)
	// Abandoned reports that a session is being ended for lost messages. count and bytes are to be compared with Limits,
	// to tell whether one of them was the cause.
	Abandoned(id string, count int, bytes int64)
	// MailboxRefused reports that an offline session gets no mailbox because of Limits.MemoryMax.
	MailboxRefused(id string)
}

// Options are the parts of an Office. All are required.
type Options struct {
	Limits  Limits
	Table   *session.Registry
	Home    model.ShardID // The partition of mqtt.sessions.
	Logs    Logs
	Effects Effects
	// EncodeCopy returns the value under which the record at source is stored as a copy.
	EncodeCopy func(source stored.Position, r *model.Record) []byte
	// NewNumber returns a number for a copy's key that no other copy has, including those of earlier coordinators.
	NewNumber func() uint64
}

// Office runs a Mailbox for each offline session that can be owed messages, and owns the copies of those messages. It
// lasts for one term of a coordinator. Times are Unix milliseconds.
type Office struct {
	options Options
	logs    Logs
	effects Effects
	table   *session.Registry
	copies  copies
	stopped bool

	open    map[string]*Mailbox  // by session key
	bytes   int64                // The memory of the open mailboxes, and what was passed to Charge.
	unsaved fifo.Queue[*Mailbox] // Mailboxes that may have changed since they were last saved.
	stalled fifo.Queue[*Mailbox] // Mailboxes that wait for the log, for room or for the retained index.

	// After a failover the stored sessions are examined a few buckets of the table at a time.
	bucket    int                     // The next bucket to examine.
	loaded    map[uint64]*messageCopy // The copies found by Replay, by number.
	inherited []*messageCopy          // The same copies, held until all sessions have been examined.

	// Once there is room again, another pass gives mailboxes to the sessions that went without.
	refused bool // A session has gone without since the last such pass began.
	revisit int  // The number of buckets that this pass has yet to examine.

	checkpoint checkpoint
}

// NewOffice returns an Office without mailboxes. Pass it the records of mqtt.sessions with Replay, and then call Start.
func NewOffice(options Options) *Office {
	o := &Office{
		options: options, logs: options.Logs, effects: options.Effects, table: options.Table,
		open: map[string]*Mailbox{}, loaded: map[uint64]*messageCopy{},
	}
	o.copies = newCopies(&o.options)
	return o
}

// Replay applies a record of mqtt.sessions that an earlier coordinator wrote, and reports whether the key is one of the
// offline queue's.
func (o *Office) Replay(key string, value []byte, offset int64) bool {
	if key == stored.TailsKey {
		o.checkpoint.tails = stored.ParsePositions(value)
		return true
	}
	suffix, isCopy := strings.CutPrefix(key, stored.CopyKey)
	if !isCopy {
		return false
	}
	r := fields.New([]byte(suffix))
	if number := r.Uint64(); value == nil {
		delete(o.loaded, number)
	} else {
		o.loaded[number] = &messageCopy{number: number, offset: offset, size: int32(copyOverhead + len(value))}
	}
	return true
}

// Start takes over the copies that Replay has found. The table must be loaded by now.
func (o *Office) Start() {
	o.inherited = slices.SortedFunc(maps.Values(o.loaded), func(a, b *messageCopy) int { return cmp.Compare(a.offset, b.offset) })
	o.loaded = nil
	o.copies.adopt(o.inherited)
}

// Stop closes all mailboxes at the end of the coordinator's term. It writes nothing.
func (o *Office) Stop() {
	o.stopped = true
	for _, m := range o.open {
		o.close(m)
	}
}

// Mailboxes yields the open mailboxes in no particular order.
func (o *Office) Mailboxes(yield func(*Mailbox) bool) {
	for _, m := range o.open {
		if !yield(m) {
			return
		}
	}
}

// Bytes returns the size of all copies, as it is counted against Limits.BytesMax.
func (o *Office) Bytes() int64 { return o.copies.bytes }

// Congested reports whether new copies have to wait, because they would exceed the Limits or the log is overloaded.
func (o *Office) Congested() bool {
	return o.copies.bytes >= o.options.Limits.BytesMax || o.OutOfMemory() || o.logs.Overloaded()
}

// Tick does the periodic work: it wakes stalled mailboxes, examines more stored sessions after a failover, and advances
// the checkpoint. checkpointDue asks for a checkpoint if any tail has moved, even if retention is no threat yet.
func (o *Office) Tick(now int64, checkpointDue bool) {
	for n := o.stalled.Len(); n > 0 && !o.Congested(); n-- {
		m := o.stalled.Take(0)
		m.stalled = false
		m.reader.Wake()
	}
	o.checkpoint.debt = max(o.checkpoint.debt-tickBytesMax, 0)
	if o.adoptAll(now) {
		o.advanceCheckpoint(now, checkpointDue)
		o.adoptRefused(now)
	}
}

// Store puts a session into the table, together with the progress of its mailbox. Every change of a session must go
// through it. write has to append the value to mqtt.sessions, as Effects.WriteSession does. Afterwards Store opens or closes
// the session's mailbox, and deletes the copies that are no longer needed.
func (o *Office) Store(now int64, id string, s *session.Record, write func(value []byte)) {
	if m := o.open[id]; m != nil && s.Token == 0 {
		s.Body = o.saveMailbox(m, s.Body)
	}
	value := o.table.Store(now, id, s)
	write(value)
	o.follow(now, id, value)
}

// store is Store for a change that the Office itself has decided on.
func (o *Office) store(now int64, id string, s session.Record) {
	o.Store(now, id, &s, func(value []byte) { o.effects.WriteSession(id, s, value) })
}

// follow opens or closes a session's mailbox and releases its copies after the session has been written. value is nil if
// the session has ended.
func (o *Office) follow(now int64, id string, value []byte) {
	s, _ := session.ParseRecord(value)
	isOffline := s.Token == 0 && s.Number != 0
	if m := o.open[id]; m != nil {
		if isOffline {
			return
		}
		o.close(m)
	}
	switch holdsCopies := len(o.copies.held[id]) > 0; {
	case s.Number == 0 || s.Number == s.Token && len(s.Body) == 0: // The session has ended, or a new one replaces it.
		o.copies.settle(id, nil)
	case len(s.Body) > 0 && (isOffline || holdsCopies):
		o.adopt(now, id, s)
	}
}

// adopt makes a stored session hold the copies that it refers to, and gives it a mailbox if it is offline and needs one.
func (o *Office) adopt(now int64, id string, s session.Record) {
	state, _ := stored.ParseState(s.Body)
	o.copies.settle(id, state.Deliveries)
	if s.Token != 0 || !state.Queues() || o.options.Limits.MessagesMax == 0 && !state.Followed {
		return
	}
	followed, cost := state.Followed, mailboxCost(id, state.Subscriptions)
	if followed {
		state.Positions = o.checkpoint.apply(o.logs.Starts(state, state.Subscriptions))
	}
	switch {
	case o.admits(cost):
		m := &Mailbox{office: o, id: id, number: s.Number, queue: state.Deliveries, base: int32(cost), followed: followed}
		o.open[id] = m
		m.reader = o.effects.OpenReader(m, s.Number, state)
		m.account()
	case followed: // Nothing will examine the logs for it, so its positions must no longer move with the checkpoint.
		state.Followed = false
		s.Body = state.Encode()
		o.store(now, id, s)
	default:
		o.refused = true
		o.effects.MailboxRefused(id)
	}
}

// adoptBucket adopts the sessions of a bucket that have no mailbox, and returns the number of all its sessions.
func (o *Office) adoptBucket(now int64, bucket int, connectedToo bool) (seen int) {
	var ids []string
	o.table.Each(bucket, func(id []byte, s session.Record) {
		seen++
		if o.open[string(id)] == nil && len(s.Body) > 0 && (connectedToo || s.Token == 0) {
			ids = append(ids, string(id))
		}
	})
	for _, id := range ids {
		s, _ := o.table.Get(id)
		o.adopt(now, id, s)
	}
	return seen
}

// adoptAll continues the pass over the sessions that were loaded from the log, and reports whether it is complete.
func (o *Office) adoptAll(now int64) bool {
	for seen := 0; o.bucket < o.table.Buckets(); o.bucket++ {
		if seen >= tickOpensMax || seen > 0 && o.logs.Overloaded() {
			return false
		}
		seen += o.adoptBucket(now, o.bucket, true)
	}
	o.copies.release(o.inherited)
	o.inherited = nil
	return true
}

func (o *Office) close(m *Mailbox) {
	if !m.closed {
		m.closed = true
		o.bytes -= int64(m.cost)
		delete(o.open, m.id)
		m.reader.Close()
	}
}

// HandOver brings the table's record of an offline session up to date, just before a client resumes it. If the session
// has lost messages, HandOver ends it instead.
func (o *Office) HandOver(now int64, id string) {
	s, ok := o.table.Get(id)
	if !ok || s.Token != 0 || len(s.Body) == 0 {
		return
	}
	if o.open[id] == nil && o.bucket < o.table.Buckets() {
		o.adopt(now, id, s)
		s, _ = o.table.Get(id)
	}
	if m := o.open[id]; m != nil {
		s.Body, _ = m.encode(s.Body, false)
		o.table.Put(id, s.Encode())
		s, _ = o.table.Get(id)
	}
	state, _ := stored.ParseState(s.Body)
	if where, records := o.lost(state); records > 0 {
		o.effects.Overtaken(where, records)
		o.End(now, id, s, id)
	}
}

// lost returns a partition in which retention has deleted records that a session may be owed, and their number. The
// number is 0 if there is no such partition.
func (o *Office) lost(s *stored.State) (where model.ShardID, records int64) {
	if i := slices.IndexFunc(s.Deliveries, o.Lost); i >= 0 {
		return s.Deliveries[i].Shard, 1
	}
	queueing := slices.DeleteFunc(slices.Clone(s.Subscriptions), func(sub stored.Subscription) bool { return !sub.Queues() })
	for _, p := range o.logs.Starts(s, queueing) {
		if start := o.logs.Extent(p.Shard).Start; p.Offset >= 0 && p.Offset < start {
			return p.Shard, start - p.Offset
		}
	}
	return model.ShardID{}, 0
}

// Perishable reports whether a delivery still needs a record that retention may delete.
func (o *Office) Perishable(d stored.Delivery) bool {
	return d.NeedsRecord() && o.logs.Expires(d.Shard)
}

// Lost reports whether a delivery needs a record that retention has already deleted.
func (o *Office) Lost(d stored.Delivery) bool {
	return o.Perishable(d) && d.Offset < o.logs.Extent(d.Shard).Start
}

// End ends an offline session that has lost messages, so that its client learns of the loss from CONNACK. holder is the
// key under which the missing copies would have been held: that of the session, or of its shared group.
func (o *Office) End(now int64, id string, s session.Record, holder string) {
	count, size := o.copies.usage(holder)
	o.effects.Abandoned(id, count, max(size*sessionDivisor, o.copies.bytes))
	s.Expiry, s.Body = 0, nil
	if m := o.open[id]; m != nil {
		o.close(m)
	}
	o.store(now, id, s)
}

// Settle makes a shared group hold exactly the copies that its deliveries refer to. Call it after writing the group with
// these deliveries, or with nil after deleting the group.
func (o *Office) Settle(holder string, deliveries []stored.Delivery) {
	o.copies.settle(holder, deliveries)
}
