package mqtt

import (
	"cmp"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/filter"
	"millrace/mqtt/session"
)

const (
	retainedEntryBytes = 512    // what the index takes for a name at most, beside the name
	retainedPartMax    = 1024   // messages in one response
	retainedSeeksMax   = 16_384 // in the index, for one response
	checkpointTicks    = 50
	clearedBytesMax    = 64 << 20
)

// retainedView derives the retained messages from the logs, so both always agree on which was last. It copies them to
// mqtt.retained, where they outlive retention, and keeps only names and offsets in memory. Records that are retained
// only because their topic is compacted get no copy: that topic is read from its start instead (compacted.go).
type retainedView struct {
	reader
	coordinator *coordinator
	copies      *appender
	names       *filter.Index[retained]
	compacted   map[model.TopicID]*compactedTopic
	// The names that have a copy and those of compacted topics have a budget each, so neither crowds out the other.
	copiedBytes, compactedBytes int64
	loaded                      bool
	// cleared has the empty messages that removed names, until the view has caught up. A name may have moved between
	// partitions, so an older message can be read after them.
	cleared      map[string]retained
	clearedBytes int

	pruned string // the name after which prune goes on

	// A checkpoint is written once the copies that precede it are committed.
	checkpoint    []byte
	uncommitted   int
	savedProgress int64
}

type retained struct {
	source    position
	copy      int64 // the offset in mqtt.retained; -1 until it is committed
	timestamp int64
	expires   int64
	qos       byte
	inTable   bool
	truncated bool // only the copy is left, and the source offset will be another record's
}

func (v *retainedView) init(co *coordinator) {
	v.loop, v.sink, v.coordinator = co.loop, v, co
	v.copies = newAppender(co.loop.retained, -1, false)
	v.names, v.compacted = filter.NewIndex[retained](), map[model.TopicID]*compactedTopic{}
}

func (v *retainedView) load(checkpoint []byte) {
	v.loop.findEnds(v.loop.feedsOf(nil, true), func(found []position) {
		ends := map[model.ShardID]int64{}
		for _, end := range found {
			if end.Offset >= 0 {
				ends[end.Shard] = end.Offset
			}
		}
		v.loadCopies(ends, checkpoint)
	})
}

// loadCopies indexes mqtt.retained. A copy is made of a committed record, so a log that ends below it was truncated.
func (v *retainedView) loadCopies(ends map[model.ShardID]int64, checkpoint []byte) {
	m := &v.loop.message
	v.copies.feed.replay(0, &v.coordinator.closed, func(r *model.Record) bool {
		m.load(v.copies.feed, r)
		if m.name != nil {
			end, known := ends[m.source.Shard]
			v.index(m, retained{source: m.source, copy: r.Offset, truncated: known && m.source.Offset >= end})
		}
		return true
	}, func() {
		s, _ := v.loop.parseState(checkpoint) // without one, the logs are read from their start
		v.loaded = true
		v.restore(s, v.coordinator.claims, nil)
	})
}

func (v *retainedView) stop() {
	v.copies.Close()
	v.close()
}

func (v *retainedView) full() bool { return v.copies.backlogged() }

func (v *retainedView) run() {
	v.followCompacted()
	v.catchUp()
	if v.loaded && v.behind == 0 {
		v.cleared = nil
	}
}

func (v *retainedView) accept(_ delivery, m *message) {
	if m.name == nil {
		v.loop.server.metrics.unnamed.Add(1)
		return
	}
	source, inTable := m.feed.at(m.Offset), !m.retain // only compacted topics offer records without the flag
	old := v.names.Get(string(m.name))
	exists := old != nil
	if inTable && !exists && !v.indexes(m.feed.id) {
		return
	}
	if clearing, cleared := v.cleared[string(m.name)]; exists && old.supersedes(m) || cleared && clearing.supersedes(m) {
		return
	}
	if exists && inTable && !old.inTable {
		v.withdraw(m, old)
	}
	if e := v.index(m, retained{source: source, copy: -1, inTable: inTable}); !inTable {
		record := *m.Record
		if len(m.Value) == 0 {
			record.Value, record.Headers = nil, nil
		}
		v.loop.origin = (&origin{qos: m.qos, source: source}).append(v.loop.origin[:0])
		record.Key, record.ProtocolData = m.name, v.loop.origin
		v.copy(&record, e)
	}
}

// withdraw deletes the copy that a record of a compacted topic replaces. The tombstone names the old original, which a
// restart may read again when that topic is gone.
func (v *retainedView) withdraw(by *message, old *retained) {
	tombstone := model.Record{Key: by.name, TimestampDelta: max(by.TimestampDelta, old.timestamp)}
	if !old.truncated {
		v.loop.origin = (&origin{source: old.source}).append(v.loop.origin[:0])
		tombstone.ProtocolData = v.loop.origin
	}
	v.copy(&tombstone, nil)
}

// supersedes recognizes a record that is read again after a restart, or an older one of another partition. Offsets
// alone cannot tell, since a truncation reuses them.
func (e *retained) supersedes(m *message) bool {
	if e.source.Shard == m.feed.id {
		return e.source.Offset >= m.Offset && e.timestamp >= m.TimestampDelta
	}
	return e.timestamp > m.TimestampDelta
}

// index makes a message the retained one of its name, or with an empty payload removes that.
func (v *retainedView) index(m *message, value retained) *retained {
	s, name := v.loop.server, string(m.name)
	e := v.names.Get(name)
	value.timestamp, value.expires, value.qos = m.TimestampDelta, m.expires, m.qos
	delete(v.cleared, name)
	switch {
	case len(m.Value) == 0:
		if e != nil {
			v.forget(name, e)
		}
		v.noteCleared(name, value)
		return nil
	case e != nil:
		v.account(name, e, -1)
	case *v.budgetOf(&value) >= s.config.RetainedBytesMax:
		s.metrics.retainedOverflow.Add(1)
		s.warn("retained MQTT messages are stored but not served: raise millrace.mqtt.retained.index.bytes.max", "names", v.names.Len())
		return nil
	default:
		e = v.names.Add(name)
	}
	*e = value
	v.account(name, e, 1)
	return e
}

func (v *retainedView) budgetOf(e *retained) *int64 {
	if e.inTable {
		return &v.compactedBytes
	}
	return &v.copiedBytes
}

func (v *retainedView) account(name string, e *retained, n int) {
	*v.budgetOf(e) += int64(n * (retainedEntryBytes + len(name)))
	v.loop.server.metrics.retained.Add(int64(n))
	if t := v.compacted[e.source.Shard.Topic]; e.inTable && t != nil {
		t.names += n
	}
}

func (v *retainedView) noteCleared(name string, by retained) {
	if by.source.Shard.Topic.IsZero() || v.loaded && v.behind == 0 {
		return
	}
	if v.cleared == nil || v.clearedBytes > clearedBytesMax { // the newest matter most
		v.cleared, v.clearedBytes = map[string]retained{}, 0
	}
	v.cleared[name] = by
	v.clearedBytes += retainedEntryBytes + len(name)
}

func (v *retainedView) forget(name string, e *retained) {
	v.names.Remove(name)
	v.account(name, e, -1)
}

// copy appends to mqtt.retained, and points e, if it has not changed by then, at the copy.
func (v *retainedView) copy(r *model.Record, e *retained) {
	var source position
	if e != nil {
		source = e.source
	}
	v.copies.add(r, waiter{done: func(s status, offset int64) {
		if s == statusOK && e != nil && e.source == source {
			e.copy = offset
		}
		v.uncommitted--
		v.wake()
	}})
}

func (v *retainedView) serve(q *request, reply func(*response)) {
	if !v.loaded || !v.covers(q.Filter, q.Positions) {
		reply(&response{Status: statusRetry})
		return
	}
	r := &response{}
	r.From = v.names.Search(q.Filter, q.From, retainedSeeksMax, func(_ string, e *retained) bool {
		start, ok := findPosition(q.Positions, e.source.Shard)
		if ok && !e.truncated && !session.RetainedIsDue(e.source.Offset, start.Offset) || v.obsolete(e) {
			return true
		}
		at := e.source
		if e.copy >= 0 {
			at = v.copies.feed.at(e.copy)
		}
		r.Messages = append(r.Messages, reference{Position: at, QoS: e.qos})
		return len(r.Messages) < retainedPartMax
	})
	slices.SortFunc(r.Messages, func(a, b reference) int { return cmp.Compare(a.Position.Offset, b.Position.Offset) })
	if r.From == "" {
		reply(r)
	} else { // lets the sockets be served between the parts of a long search
		v.loop.post(func() { reply(r) })
	}
}

func (v *retainedView) obsolete(e *retained) bool {
	return e.expires != 0 && e.expires < v.loop.millis() || e.inTable && !v.indexes(e.source.Shard)
}

func (v *retainedView) tick() {
	if !v.loaded || v.coordinator.backlogged() {
		return
	}
	if v.checkpoint == nil && v.loop.ticks%checkpointTicks == 0 && v.progress() != v.savedProgress {
		v.checkpoint, v.uncommitted, v.savedProgress = v.snapshot(nil).encode(), v.copies.Len(), v.progress()
	}
	if v.checkpoint != nil && v.uncommitted <= 0 {
		v.coordinator.write(internalKey, v.checkpoint, nil)
		v.checkpoint = nil
		v.copies.Trim()
	}
	v.followCompacted()
	v.prune()
}

// flush writes a checkpoint before the node stops, if it needs no copy that is still on its way.
func (v *retainedView) flush(done func(status)) {
	if v.loaded && v.copies.Len() == 0 && v.progress() != v.savedProgress {
		v.checkpoint = nil
		v.coordinator.write(internalKey, v.snapshot(nil).encode(), done)
	} else {
		done(statusRetry)
	}
}

// prune examines the next few names, and removes those that have expired or whose topic is gone.
func (v *retainedView) prune() {
	for i := 0; i < retainedPartMax && !v.full(); i++ {
		name, e := v.names.Next(v.pruned)
		v.pruned = name
		if e == nil {
			return
		}
		if v.obsolete(e) {
			v.forget(name, e)
			if !e.inTable {
				v.copy(&model.Record{Key: []byte(name), TimestampDelta: v.loop.millis()}, nil)
			}
		}
	}
}
