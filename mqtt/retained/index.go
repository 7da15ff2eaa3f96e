// Package retained keeps the coordinator's index of retained messages.
//
// The index is derived from the logs, so the two always agree on which message of a name was last. It keeps only names and
// offsets in memory, and copies the messages to mqtt.retained, where they outlive retention. Records that are retained only
// because their topic is compacted get no copy; that topic is read from its start instead (compacted.go).
package retained

import (
	"cmp"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

const (
	entryBytes      = 512    // An upper estimate of the index's memory for a name, not counting the name itself.
	partMax         = 1024   // The limit on the messages in one response, and on the names that one tick prunes.
	seeksMax        = 16_384 // The limit on the index seeks for one response.
	clearedBytesMax = 64 << 20
)

// Log is where an Index stores its checkpoint: the coordinator's log.
type Log interface {
	// Write appends a record to mqtt.sessions. done may be nil.
	Write(key string, value []byte, done func(call.Status))
	// Backlogged reports whether optional writes should wait.
	Backlogged() bool
}

// Index is the index of retained messages for one term of a coordinator. It runs on the coordinator's loop.
type Index struct {
	fanout.NoQueue
	reader    fanout.Reader
	loop      *eventloop.Loop
	catalog   *topics.Catalog
	log       Log
	copies    *topics.Appender // It appends to mqtt.retained.
	names     *filter.Index[entry]
	compacted map[model.TopicID]*compactedTopic

	// Names that have a copy and names of compacted topics have separate budgets, so neither can crowd out the other.
	copiedBytes, compactedBytes int64
	loaded, stopped             bool

	// cleared has the empty messages that removed names, until the reader has caught up. A name may have moved between
	// partitions, so an older message of it can be read after the one that removed it.
	cleared      map[string]entry
	clearedBytes int

	pruned string // The last name that prune examined.

	checkpoint    []byte // The checkpoint that waits for the copies before it to be committed, or nil.
	uncommitted   int    // The number of those copies.
	savedProgress int64

	origin []byte // Scratch space.
}

// entry describes the retained message of a name.
type entry struct {
	source    stored.Position
	copy      int64 // The offset in mqtt.retained, or -1 until the copy is committed.
	timestamp int64
	expires   int64
	qos       byte
	inTable   bool // The message is retained only because its topic is compacted.
	truncated bool // The original was lost to a truncation, so the source offset will be another record's.
}

// New returns an empty index, which serves nothing until it is loaded. catalog.Retained must exist.
func New(loop *eventloop.Loop, catalog *topics.Catalog, router *fanout.Router, log Log) *Index {
	x := &Index{
		loop: loop, catalog: catalog, log: log, copies: topics.NewAppender(catalog.Retained, -1),
		names: filter.NewIndex[entry](), compacted: map[model.TopicID]*compactedTopic{},
	}
	x.reader.InitIndex(router, x)
	return x
}

// Feed returns the partition of mqtt.retained that the index was created for.
func (x *Index) Feed() *topics.Feed { return x.copies.Feed }

// Loaded reports whether Load has finished.
func (x *Index) Loaded() bool { return x.loaded }

// Load reads mqtt.retained in the background, and then follows the logs from a checkpoint, or from their start if that is
// empty. claims returns the coordinator's current claim times.
func (x *Index) Load(checkpoint []byte, claims func() stored.ClaimTimes) {
	x.catalog.FindEnds(x.catalog.Open, func(found []stored.Position) {
		ends := map[model.ShardID]int64{}
		for _, end := range found {
			if end.Offset >= 0 {
				ends[end.Shard] = end.Offset
			}
		}
		var m mapping.Message
		x.Feed().Replay(0, &x.stopped, func(r *model.Record) bool {
			m.Load(r)
			if m.Name != nil {
				// Only committed records are copied, so a log that ends below the original has been truncated.
				end, known := ends[m.Source.Shard]
				x.put(&m, entry{source: m.Source, copy: r.Offset, truncated: known && m.Source.Offset >= end})
			}
			return true
		}, func() {
			s, _ := stored.ParseState(checkpoint)
			x.loaded = true
			x.reader.Restore(s, claims(), nil)
		})
	})
}

// Stop ends the index's term.
func (x *Index) Stop() {
	x.stopped = true
	x.copies.Close()
	x.reader.Close()
}

// Full implements fanout.Sink.
func (x *Index) Full() bool { return x.copies.Backlogged() }

// Run implements fanout.Sink.
func (x *Index) Run() {
	x.followCompacted()
	x.reader.CatchUp()
	if x.loaded && x.reader.AtTails() {
		x.cleared = nil
	}
}

// Accept implements fanout.Sink.
func (x *Index) Accept(m *topics.Message, _, _ byte) {
	if m.Name == nil {
		x.loop.Metrics.Unnamed.Add(1)
		return
	}
	// Only compacted topics offer records without the retain flag.
	source, inTable := m.Feed.At(m.Offset), !m.Retain
	old := x.names.Get(string(m.Name))
	exists := old != nil
	if inTable && !exists && !x.indexes(m.Feed.ID) {
		return
	}
	if clearing, cleared := x.cleared[string(m.Name)]; exists && old.supersedes(m) || cleared && clearing.supersedes(m) {
		return
	}
	if exists && inTable && !old.inTable {
		x.withdraw(m, old)
	}
	e := x.put(&m.Message, entry{source: source, copy: -1, inTable: inTable})
	if inTable {
		return
	}
	record := *m.Record
	if len(m.Value) == 0 {
		record.Value, record.Headers = nil, nil
	}
	x.origin = (&mapping.Origin{QoS: m.QoS, Source: source}).Append(x.origin[:0])
	record.Key, record.ProtocolData = m.Name, x.origin
	x.copy(&record, e)
}

// withdraw deletes the copy that a record of a compacted topic replaces. The tombstone names the old original, so that it
// is not revived if it is read again after a restart, when the compacted topic may be gone.
func (x *Index) withdraw(by *topics.Message, old *entry) {
	tombstone := model.Record{Key: by.Name, TimestampDelta: max(by.TimestampDelta, old.timestamp)}
	if !old.truncated {
		x.origin = (&mapping.Origin{Source: old.source}).Append(x.origin[:0])
		tombstone.ProtocolData = x.origin
	}
	x.copy(&tombstone, nil)
}

// supersedes reports whether m is a record that is read again after a restart, or an older one from another partition.
// Offsets alone cannot tell, because a truncation reuses them.
func (e *entry) supersedes(m *topics.Message) bool {
	if e.source.Shard == m.Feed.ID {
		return e.source.Offset >= m.Offset && e.timestamp >= m.TimestampDelta
	}
	return e.timestamp > m.TimestampDelta
}

// put makes a message the retained message of its name, and returns its entry. It returns nil if the index is full, or if
// the payload is empty, which removes the name.
func (x *Index) put(m *mapping.Message, value entry) *entry {
	name := string(m.Name)
	e := x.names.Get(name)
	value.timestamp, value.expires, value.qos = m.TimestampDelta, m.Expires, m.QoS
	delete(x.cleared, name)
	switch {
	case len(m.Value) == 0:
		if e != nil {
			x.forget(name, e)
		}
		x.noteCleared(name, value)
		return nil
	case e != nil:
		x.account(name, e, -1)
	case *x.budgetOf(&value) >= x.loop.Config.RetainedBytesMax:
		x.loop.Metrics.RetainedOverflow.Add(1)
		x.loop.Warn("retained MQTT messages are stored but not served: raise millrace.mqtt.retained.index.bytes.max",
			"names", x.names.Len())
		return nil
	default:
		e = x.names.Add(name)
	}
	*e = value
	x.account(name, e, 1)
	return e
}

func (x *Index) budgetOf(e *entry) *int64 {
	if e.inTable {
		return &x.compactedBytes
	}
	return &x.copiedBytes
}

func (x *Index) account(name string, e *entry, n int) {
	*x.budgetOf(e) += int64(n * (entryBytes + len(name)))
	x.loop.Metrics.Retained.Add(int64(n))
	if t := x.compacted[e.source.Shard.Topic]; e.inTable && t != nil {
		t.names += n
	}
}

func (x *Index) noteCleared(name string, by entry) {
	if by.source.Shard.Topic.IsZero() || x.loaded && x.reader.AtTails() {
		return
	}
	if x.cleared == nil || x.clearedBytes > clearedBytesMax { // At the limit, start over: the newest removals matter most.
		x.cleared, x.clearedBytes = map[string]entry{}, 0
	}
	x.cleared[name] = by
	x.clearedBytes += entryBytes + len(name)
}

func (x *Index) forget(name string, e *entry) {
	x.names.Remove(name)
	x.account(name, e, -1)
}

// copy appends a record to mqtt.retained. Once that is committed it points e, which may be nil, at the copy, unless e has
// been replaced by then.
func (x *Index) copy(r *model.Record, e *entry) {
	var source stored.Position
	if e != nil {
		source = e.source
	}
	x.copies.Append(r, topics.Waiter{Done: func(committed bool, offset int64) {
		if committed && e != nil && e.source == source {
			e.copy = offset
		}
		x.uncommitted--
		x.reader.Wake()
	}})
}

// Serve answers a call.OpRetained request with the next part of the retained messages that match its filter. It may call
// reply before it returns.
func (x *Index) Serve(q *call.Request, reply func(*call.Response)) {
	if !x.loaded || !x.covers(q.Filter, q.Positions) {
		reply(&call.Response{Status: call.Retry})
		return
	}
	r := &call.Response{}
	r.From = x.names.Search(q.Filter, q.From, seeksMax, func(_ string, e *entry) bool {
		start, ok := stored.Find(q.Positions, e.source.Shard)
		if ok && !e.truncated && !session.RetainedIsDue(e.source.Offset, start.Offset) || x.obsolete(e) {
			return true
		}
		at := e.source
		if e.copy >= 0 {
			at = x.Feed().At(e.copy)
		}
		r.Messages = append(r.Messages, call.Reference{Position: at, QoS: e.qos})
		return len(r.Messages) < partMax
	})
	slices.SortFunc(r.Messages, func(a, b call.Reference) int { return cmp.Compare(a.Position.Offset, b.Position.Offset) })
	if r.From == "" {
		reply(r)
	} else { // Replying in a later turn lets the sockets be served between the parts of a long search.
		x.loop.Post(func() { reply(r) })
	}
}

// obsolete reports whether a message has expired, or belongs to a compacted topic that is no longer indexed.
func (x *Index) obsolete(e *entry) bool {
	return e.expires != 0 && e.expires < x.loop.Millis() || e.inTable && !x.indexes(e.source.Shard)
}

// Tick does the periodic work: it writes checkpoints and removes obsolete names.
func (x *Index) Tick() {
	if !x.loaded || x.log.Backlogged() {
		return
	}
	if x.checkpoint == nil && x.loop.Every(eventloop.CheckpointTicks) && x.reader.Progress() != x.savedProgress {
		x.checkpoint = x.reader.Snapshot(nil).Encode()
		x.uncommitted, x.savedProgress = x.copies.Len(), x.reader.Progress()
	}
	if x.checkpoint != nil && x.uncommitted <= 0 {
		x.log.Write(stored.InternalKey, x.checkpoint, nil)
		x.checkpoint = nil
		x.copies.Trim()
	}
	x.followCompacted()
	x.prune()
}

// Flush writes a checkpoint before the node stops, unless a copy is still uncommitted. done may run before Flush returns.
func (x *Index) Flush(done func(call.Status)) {
	if x.loaded && x.copies.Len() == 0 && x.reader.Progress() != x.savedProgress {
		x.checkpoint = nil
		x.log.Write(stored.InternalKey, x.reader.Snapshot(nil).Encode(), done)
	} else {
		done(call.Retry)
	}
}

// prune examines the next few names and removes the obsolete ones.
func (x *Index) prune() {
	for i := 0; i < partMax && !x.Full(); i++ {
		name, e := x.names.Next(x.pruned)
		x.pruned = name
		if e == nil {
			return
		}
		if x.obsolete(e) {
			x.forget(name, e)
			if !e.inTable {
				x.copy(&model.Record{Key: []byte(name), TimestampDelta: x.loop.Millis()}, nil)
			}
		}
	}
}
