package kafka

import (
	"encoding/binary"

	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/perf"
)

// replyOverhead is the size of a response without its partitions. partitionOverhead is the size of a partition without its
// records and its topic name.
const (
	replyOverhead     = 64
	partitionOverhead = 96
)

// encode makes f.reply from the planned records, and ends their leases. It runs on the loop or on a worker, and sends nothing.
func (f *fetchRequest) encode(c *fetchEncoder) {
	size := replyOverhead + len(f.names) + len(f.slots)*partitionOverhead + len(f.aborted)*abortedBytes
	spare := min(f.copiedBytes(), f.maxBytes, f.thresholds().CopyBytesMax)
	f.reply = c.pool.Get(size + spare)
	w := replyWriter{b: f.reply.B, flexible: f.e.flexible(), splices: f.reply.Splices, spare: spare, thresholds: f.thresholds()}

	f.beginReply(&w)
	f.hints = f.loop.server.leaderHints(f.e, fetchHintVersion)
	topics := w.openCount(len(f.slots))
	for i := 0; i < len(f.slots); {
		i = f.encodeTopic(c, &w, &topics, i)
	}
	w.closeCount(topics)
	w.b = f.hints.appendEndpoints(w.b, f.e)

	f.reply.B = w.b
	f.reply.Splices = w.splices
	binary.BigEndian.PutUint32(w.b, uint32(f.reply.Len()-4)) // The frame's length includes the splices, but not itself.

	if f.session != nil && !f.full {
		f.session.Lock()
		f.session.Rotate() // The partitions that got records go last next time, so that none starves.
		f.session.Unlock()
	}
	f.releaseSpans()
}

// copiedBytes returns the size of the planned records that are not worth a splice.
func (f *fetchRequest) copiedBytes() (bytes int) {
	t := f.thresholds()
	for i := range f.slots {
		if size := f.slots[i].spanBytes; size < t.SpliceBytesMin {
			bytes += size
		}
	}
	for i := range f.cached {
		if size := f.cached[i].Len(); size < t.SpliceBytesMin {
			bytes += size
		}
	}
	return bytes
}

func (f *fetchRequest) beginReply(w *replyWriter) {
	w.b = wire.BeginReply(w.b, f.e.correlation, w.flexible)
	w.b = wire.AppendInt32(w.b, 0) // throttle time
	if f.e.version >= 7 {
		w.b = wire.AppendInt16(w.b, f.code)
		w.b = wire.AppendInt32(w.b, f.sessionID)
	}
}

// replyWithoutTopics returns the response for a session error, or for a client that is over its quota.
func (f *fetchRequest) replyWithoutTopics() *perf.Buffer {
	reply := f.loop.server.o.Pool.Get(replyOverhead)
	w := replyWriter{b: reply.B, flexible: f.e.flexible()}
	if f.code != errcode.None || f.sessionEpoch <= 0 {
		f.sessionID = 0
	}
	f.loop.server.errorCounts(f.e).add(f.code)

	f.beginReply(&w)
	w.b = wire.AppendArrayLength(w.b, 0, w.flexible)
	reply.B = wire.AppendNoTags(w.b, w.flexible)
	wire.EndReply(reply.B)
	return reply
}

// encodeTopic writes the consecutive partitions of one topic, starting at slot first, and returns the slot after them. It counts
// the topic in topics, or leaves it out if none of its partitions has to be listed.
func (f *fetchRequest) encodeTopic(c *fetchEncoder, w *replyWriter, topics *count, first int) (next int) {
	start := len(w.b)
	s := &f.slots[first]
	if f.usesIDs {
		w.b = append(w.b, s.topic[:]...)
	} else {
		w.b = wire.AppendString(w.b, f.name(s), w.flexible)
	}

	next = first + 1
	for next < len(f.slots) && f.sameTopic(s, &f.slots[next]) {
		next++
	}

	// An incremental response omits unchanged partitions. That is known only after encoding, so their bytes are taken back.
	partitions := w.openCount(next - first)
	for i := first; i < next; i++ {
		at := len(w.b)
		s := &f.slots[i]
		f.giveWayAt(i)
		f.encodePartition(w, s, f.recordsOf(c, i))
		changed := f.updateSession(s)
		// A partition that does not serve has an error, a diverging epoch or a preferred read replica to report.
		if changed || f.full || !s.serves() {
			partitions.n++
		} else {
			w.b = w.b[:at]
		}
	}
	if partitions.n == 0 {
		w.b = w.b[:start]
		return next
	}

	w.closeCount(partitions)
	w.b = wire.AppendNoTags(w.b, w.flexible)
	topics.n++
	return next
}

// updateSession records a partition's answer in the session, and reports whether an incremental response must include it. It locks
// the session only for this, not while records are encoded, because an event loop may need the session meanwhile.
func (f *fetchRequest) updateSession(s *fetchSlot) (changed bool) {
	if s.known == nil {
		return true
	}
	f.session.Lock()
	defer f.session.Unlock()
	return s.known.Changed(s.code, s.recordBytes, s.state.HighWatermark, s.state.LogStart)
}

// encodePartition writes one partition with its records.
func (f *fetchRequest) encodePartition(w *replyWriter, s *fetchSlot, records []perf.Piece) {
	f.encodePartitionHead(w, s)
	// An outline is an oversize batch without its payloads, which are streamed from the log (oversize.go).
	if f.e.outline != nil && s.recordBytes > 0 {
		f.e.outline.writeTo(w)
	} else {
		w.appendRecords(f.loop.server.o.Pool, records, s.recordBytes)
	}

	// The tagged fields name the current leader (KIP-951), or the place where the client's log diverges.
	switch {
	case f.hints.wanted(s.code):
		w.b = f.hints.appendLeader(w.b, fetchHintTag, f.topicOf(s), s.partition)
	case s.divergesEpoch < 0:
		w.b = wire.AppendNoTags(w.b, w.flexible)
	default:
		w.b = append(w.b, 1, 0, 13) // one tag: 0, the diverging epoch, of 13 bytes
		w.b = wire.AppendInt32(w.b, s.divergesEpoch)
		w.b = wire.AppendInt64(w.b, s.divergesAt)
		w.b = append(w.b, 0) // no tags of its own
	}
}

// encodePartitionHead writes the fields before a partition's records. It also counts the partition's error, if any. After an error
// it overwrites the offsets of s.state with -1.
func (f *fetchRequest) encodePartitionHead(w *replyWriter, s *fetchSlot) {
	version := f.e.version
	if s.code != errcode.None {
		f.loop.server.errorCounts(f.e).addFor(s.code, f.name(s), s.topic)
		countFailedRead(s.found.Shard, s.code)
		s.state = engine.State{HighWatermark: -1, LastStable: -1, LogStart: -1}
	}

	w.b = wire.AppendInt32(w.b, s.partition)
	w.b = wire.AppendInt16(w.b, s.code)
	w.b = wire.AppendInt64(w.b, s.state.HighWatermark)
	w.b = wire.AppendInt64(w.b, s.state.LastStable)
	if version >= 5 {
		w.b = wire.AppendInt64(w.b, s.state.LogStart)
	}

	if f.readCommitted && s.code == errcode.None {
		aborted := f.aborted[s.abortedFrom:s.abortedTo]
		w.b = wire.AppendArrayLength(w.b, len(aborted), w.flexible)
		for _, a := range aborted {
			w.b = wire.AppendInt64(w.b, a.ProducerID)
			w.b = wire.AppendInt64(w.b, a.First)
			w.b = wire.AppendNoTags(w.b, w.flexible)
		}
	} else {
		w.b = wire.AppendArrayLength(w.b, -1, w.flexible)
	}

	if version >= 11 {
		w.b = wire.AppendInt32(w.b, s.readReplica)
	}
}

// place describes where s reads, for the report of a failed read.
func (f *fetchRequest) place(s *fetchSlot) readPlace {
	p := readPlace{topic: s.found.Topic.Name, partition: s.partition, offset: s.spanOffset}
	if !s.found.Log().Remote(s.spanOffset) {
		p.shard = s.found.Shard
	}
	return p
}
