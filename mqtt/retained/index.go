// Package retained keeps the coordinator's index of retained messages.
//
// The index is derived from the logs, so the two always agree on which message of a name was last. It keeps only names and
// offsets in memory, and copies the messages to mqtt.retained, where they outlive retention. Records that are retained only
// because their topic is compacted get no copy; that topic is read from its start instead (compacted.go).
// New names are admitted within a memory budget (budget.go), and a start restores the names that were served (load.go).
package retained

import (
	"bytes"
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
	partMax  = 1024   // The limit on the messages in one response, and on the names that one tick prunes, in each set of names.
	stepsMax = 32_768 // The limit on the steps of the search for one response, likewise.
)

// Log is where an Index stores its checkpoint: the coordinator's log.
type Log interface {
	// Write appends a record to mqtt.sessions. done may be nil.
	Write(key string, value []byte, done func(call.Status))
	// Overloaded reports whether optional writes should wait.
	Overloaded() bool
}

// Index is the index of retained messages for one term of a coordinator. It runs on the coordinator's loop.
type Index struct {
	fanout.NoQueue
	reader    fanout.Reader
	loop      *eventloop.Loop
	catalog   *topics.Catalog
	log       Log
	copies    *topics.Appender // It appends to mqtt.retained.
	compacted map[model.TopicID]*compactedTopic

	// Names that have a copy and keys of compacted topics have separate budgets, so neither can displace the other. No name is
	// in both.
	copied, keys names
	codec        codec

	loaded, stopped bool
	unloaded        int64 // The offsets of mqtt.retained that Load has yet to read, or -1 while that is unknown.
	skipped         int   // The messages for which Load has found no room.

	// cleared has the empty messages that removed names, until the reader has caught up. A name may have moved between
	// partitions, so an older message of it can be read after the one that removed it.
	cleared *filter.Index

	checkpoint    []byte // The checkpoint that waits for the copies before it to be committed, or nil.
	uncommitted   int    // The number of those copies.
	savedProgress int64

	origin []byte // Scratch space.
}

// names is a set of names with their encoded entries.
type names struct {
	*filter.Index
	pruned string // The name at which prune continues.
}

// New returns an empty index, which serves nothing until it is loaded. catalog.Retained must exist.
func New(loop *eventloop.Loop, catalog *topics.Catalog, router *fanout.Router, log Log) *Index {
	x := &Index{
		loop: loop, catalog: catalog, log: log, copies: topics.NewAppender(catalog.Retained, -1),
		copied: names{Index: filter.NewIndex()}, keys: names{Index: filter.NewIndex()}, cleared: filter.NewIndex(),
		codec:     codec{epoch: loop.Millis(), numbers: map[model.ShardID]int{}},
		compacted: map[model.TopicID]*compactedTopic{}, unloaded: -1,
	}
	x.reader.InitIndex(router, x)
	return x
}

// Feed returns the partition of mqtt.retained that the index was created for.
func (x *Index) Feed() *topics.Feed { return x.copies.Feed }

// Stop ends the index's term.
func (x *Index) Stop() {
	x.stopped = true
	x.copies.Close()
	x.reader.Close()
}

// Full implements fanout.Sink.
func (x *Index) Full() bool { return x.copies.Overloaded() }

// Run implements fanout.Sink.
func (x *Index) Run() {
	x.followCompacted()
	x.reader.CatchUp()
	if x.cleared.Len() > 0 && x.loaded && x.reader.AtTails() {
		x.cleared = filter.NewIndex()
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
	old, exists := x.get(m.Name)
	exists = exists && !old.reserved
	if inTable && !exists && !x.indexes(m.Feed.ID) || exists && old.supersedes(m) {
		return
	}
	if clearing := x.cleared.Get(m.Name); clearing != nil && new(x.codec.decode(clearing)).supersedes(m) {
		return
	}
	if exists && inTable && !old.inTable {
		x.withdraw(m, &old)
	}
	fitted := x.put(&m.Message, entry{source: source, copy: -1, inTable: inTable})
	if inTable {
		return
	}
	record := *m.Record
	if len(m.Value) == 0 {
		record.Value, record.Headers = nil, nil
	}
	x.origin = (&mapping.Origin{QoS: m.QoS, Source: source, Unserved: !fitted}).Append(x.origin[:0])
	record.Key, record.ProtocolData = m.Name, x.origin
	x.copy(&record, source)
}

// withdraw deletes the copy that a record of a compacted topic replaces. The tombstone names the old original, so that it
// is not revived if it is read again after a restart, when the compacted topic may be gone.
func (x *Index) withdraw(by *topics.Message, old *entry) {
	tombstone := model.Record{Key: by.Name, TimestampDelta: max(by.TimestampDelta, old.timestamp)}
	if !old.truncated {
		x.origin = (&mapping.Origin{Source: old.source}).Append(x.origin[:0])
		tombstone.ProtocolData = x.origin
	}
	x.copy(&tombstone, stored.Position{})
}

func (x *Index) get(name []byte) (e entry, exists bool) {
	value := x.copied.Get(name)
	if value == nil {
		value = x.keys.Get(name)
	}
	if value == nil {
		return e, false
	}
	return x.codec.decode(value), true
}

func (x *Index) namesOf(e *entry) *names {
	if e.inTable {
		return &x.keys
	}
	return &x.copied
}

// put makes a message the retained message of its name, or returns false if the name is new and the index is full. An empty
// payload removes the name.
func (x *Index) put(m *mapping.Message, e entry) bool {
	e.timestamp, e.expires, e.qos = m.TimestampDelta, m.Expires, m.QoS
	x.cleared.Remove(m.Name)
	old, exists := x.get(m.Name)
	replaces := exists && len(m.Value) > 0 && old.inTable == e.inTable
	if replaces {
		x.count(&old, -1)
	} else if exists {
		x.forget(m.Name, &old)
	}
	switch {
	case len(m.Value) == 0:
		x.noteCleared(m.Name, &e)
	case replaces || x.fits(m, &e):
		x.namesOf(&e).Put(m.Name, x.codec.encode(&e))
		x.count(&e, 1)
		x.report()
	default:
		x.overflow(m.Name, &e)
		return false
	}
	return true
}

func (x *Index) count(e *entry, n int) {
	if e.reserved {
		return
	}
	x.loop.Metrics.Retained.Add(int64(n))
	if t := x.compacted[e.source.Shard.Topic]; e.inTable && t != nil {
		t.names += n
	}
}

func (x *Index) noteCleared(name []byte, by *entry) {
	if by.source.Shard.Topic.IsZero() || x.loaded && x.reader.AtTails() {
		return
	}
	if x.cleared.Bytes() > clearedBytesMax { // At the limit, start over: the newest removals matter most.
		x.cleared = filter.NewIndex()
	}
	x.cleared.Put(name, x.codec.encode(by))
}

func (x *Index) forget(name []byte, e *entry) {
	x.namesOf(e).Remove(name)
	x.count(e, -1)
	x.report()
}

// copy appends a record to mqtt.retained. Once that is committed it points the entry of the record's name at the copy, if
// that entry is still of the message at source.
func (x *Index) copy(r *model.Record, source stored.Position) {
	name := bytes.Clone(r.Key)
	x.copies.Append(r, topics.Waiter{Done: func(committed bool, offset int64) {
		if e, exists := x.get(name); committed && exists && e.source == source {
			e.copy = offset
			x.namesOf(&e).Put(name, x.codec.encode(&e))
		}
		x.uncommitted--
		x.reader.Wake()
	}})
}

// Reached reports whether the index reflects all records below the positions.
func (x *Index) Reached(positions []stored.Position) bool {
	return x.loaded && x.reader.Reached(positions)
}

// Latest returns the position of the original of a name's retained message, and its timestamp.
func (x *Index) Latest(name []byte) (source stored.Position, timestamp int64, exists bool) {
	e, exists := x.get(name)
	return e.source, e.timestamp, exists && !e.reserved && !e.truncated && !x.obsolete(&e)
}

// Serve answers a call.OpRetained request with the next part of the retained messages that match its filter. It may call
// reply before it returns.
func (x *Index) Serve(q *call.Request, reply func(*call.Response)) {
	if !x.loaded && q.Impatient && x.unloaded > awaitedRecordsMax {
		reply(&call.Response{Status: call.Loading})
		return
	}
	if !x.loaded || !x.covers(q.Filter, q.Positions) || q.Covered != nil && !x.covers(q.Filter, q.Covered) {
		reply(&call.Response{Status: call.Retry})
		return
	}
	keys, copied := x.search(&x.keys, q, ""), x.search(&x.copied, q, "")
	// A response has one name at which to continue, so the search that got further is repeated up to where the other stopped.
	if keys.From != "" && (copied.From == "" || keys.From < copied.From) {
		copied = x.search(&x.copied, q, keys.From)
	} else if copied.From != keys.From {
		keys = x.search(&x.keys, q, copied.From)
	}
	r := &call.Response{Messages: append(copied.Messages, keys.Messages...), From: copied.From}
	slices.SortFunc(r.Messages, func(a, b call.Reference) int { return cmp.Compare(a.Position.Offset, b.Position.Offset) })
	if r.From == "" {
		reply(r)
	} else { // Replying in a later turn lets the sockets be served between the parts of a long search.
		x.loop.Post(func() { reply(r) })
	}
}

// search returns the next part of the messages that a request is owed in a set of names. Unless until is empty, the part ends
// there, which must not be further than a search without it gets.
func (x *Index) search(in *names, q *call.Request, until string) (part call.Response) {
	rest := in.Search(q.Filter, q.From, stepsMax, func(name, value []byte) bool {
		if until != "" && string(name) >= until {
			return false
		}
		e := x.codec.decode(value)
		start, ok := stored.Find(q.Positions, e.source.Shard)
		if ok && !e.truncated && !session.RetainedIsDue(e.source.Offset, start.Offset) || e.reserved || x.obsolete(&e) {
			return true
		}
		at := e.source
		if e.copy >= 0 {
			at = x.Feed().At(e.copy)
		}
		part.Messages = append(part.Messages, call.Reference{Position: at, QoS: e.qos})
		return len(part.Messages) < partMax
	})
	part.From = cmp.Or(until, rest)
	return part
}

// obsolete reports whether a message has expired, or belongs to a compacted topic that is no longer indexed.
func (x *Index) obsolete(e *entry) bool {
	return e.expires != 0 && e.expires < x.loop.Millis() || e.inTable && !x.indexes(e.source.Shard)
}

// Tick does the periodic work: it writes checkpoints and removes obsolete names.
func (x *Index) Tick() {
	if !x.loaded || x.log.Overloaded() {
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
	x.prune(&x.copied)
	x.prune(&x.keys)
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
func (x *Index) prune(in *names) {
	if x.Full() {
		return
	}
	var obsolete [][]byte
	examined := 0
	in.pruned = in.Scan(in.pruned, func(name, value []byte) bool {
		if e := x.codec.decode(value); x.obsolete(&e) {
			obsolete = append(obsolete, bytes.Clone(name))
		}
		examined++
		return examined < partMax
	})
	for _, name := range obsolete {
		e, _ := x.get(name)
		x.forget(name, &e)
		if !e.inTable && !e.reserved {
			x.copy(&model.Record{Key: name, TimestampDelta: x.loop.Millis()}, stored.Position{})
		}
	}
}
