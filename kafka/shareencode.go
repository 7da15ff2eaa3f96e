package kafka

import (
	"encoding/binary"

	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/perf"
)

// The approximate sizes in a response of a partition with its error messages, and of a range of acquired offsets.
const (
	sharePartitionBytes = 64
	acquiredRangeBytes  = 19
)

// sendShare answers f and ends it.
func (l *loop) sendShare(f *shareRequest) {
	e, c, m := f.e, f.e.conn, &l.server.metrics
	l.server.answered(e)
	size, records := f.fetch.Size(), int64(0)
	for _, a := range f.fetch.Acquired {
		records += a.Len()
	}
	if size > 0 {
		m.FetchedBytes.Add(int64(size))
		m.FetchedRecords.Add(records)
	}
	if size > leastReply && f.fetch.Bytes >= 0 {
		e.Charge(int64(size)) // limitReply checked for room, and acquired records are sent in any case.
	}
	if f.fetch.DecodedBytes > 0 {
		c.net.ChargeWork(f.fetch.DecodedBytes)
	}
	c.observeLink(f.fetch.EitherWayBytes)
	f.count()
	reply := f.encode(c.throttle(cluster.ConsumerByteRate, float64(size)), int(records/max(f.batchSize, 1)))
	l.freeShare(f)
	c.share = nil
	c.alone--
	l.reply(e, reply)
}

// count adds the response to the errors of its API and to the throughput of its partitions.
func (f *shareRequest) count() {
	counts := f.loop.server.errorCounts(f.e)
	counts.add(f.code)
	for i := 0; i < len(f.slots) && f.code == errcode.None; i++ {
		s := &f.slots[i]
		counts.addFor(s.code, nil, s.id.Topic)
		counts.addFor(s.ackCode, nil, s.id.Topic)
		if s.partition == nil {
			continue
		}
		countFailedRead(s.partition.Shard(), s.code)
		if size := s.batches.to - s.batches.from; size > 0 {
			s.partition.Shard().Throughput().Served(size)
			f.e.conn.client.Flow(s.id.Topic).Fetched.Add(int64(size))
		}
	}
}

// encode builds the response of either API. splits is the number of extra acquired ranges that batchSize causes.
func (f *shareRequest) encode(throttle int32, splits int) *perf.Buffer {
	s := f.loop.server
	spare := min(f.fetch.Size(), s.thresholds.CopyBytesMax)
	if f.e.outline != nil || (len(f.slots) == 1 && spare >= s.thresholds.SpliceBytesMin) {
		spare = 0
	}
	ranges := len(f.fetch.Acquired) + splits
	reply := s.o.Pool.Get(replyOverhead + len(f.message) + len(f.slots)*sharePartitionBytes + ranges*acquiredRangeBytes + spare)
	w := replyWriter{b: wire.BeginReply(reply.B, f.e.correlation, true), flexible: true, splices: reply.Splices, spare: spare,
		thresholds: s.thresholds}
	w.b = appendError(wire.AppendInt32(w.b, throttle), f.code, f.message)
	if f.fetches || f.e.version >= shareRenewVersion {
		lockMillis := int32(0)
		if f.code == errcode.None {
			lockMillis = int32(f.session.Group.Config().LockDuration.Milliseconds())
		}
		w.b = wire.AppendInt32(w.b, lockMillis)
	}
	hints, topics := s.leaderHints(f.e, 0), w.openCount(1)
	for i := 0; i < len(f.slots) && f.code == errcode.None; {
		i = f.encodeTopic(&w, &hints, &topics, i)
	}
	w.closeCount(topics)
	reply.B, reply.Splices = wire.AppendNoTags(hints.appendBrokers(w.b, f.e), true), w.splices
	binary.BigEndian.PutUint32(reply.B, uint32(reply.Len()-4))
	return reply
}

func appendError(b []byte, code int16, message string) []byte {
	b = wire.AppendInt16(b, code)
	if message == "" {
		return wire.AppendNullString(b, true)
	}
	return wire.AppendString(b, message, true)
}

// told reports whether the response includes a partition.
func (f *shareRequest) told(s *shareSlot) bool {
	return !f.fetches || f.epoch == shareEpochOpen || s.acknowledges || s.code != errcode.None || s.acquired.to > s.acquired.from
}

// encodeTopic writes the partitions of the topic of slot first, and returns the slot after them.
func (f *shareRequest) encodeTopic(w *replyWriter, hints *leaderHints, topics *count, first int) (next int) {
	topic, told := f.slots[first].id.Topic, 0
	for next = first; next < len(f.slots) && f.slots[next].id.Topic == topic; next++ {
		if f.told(&f.slots[next]) {
			told++
		}
	}
	if told == 0 {
		return next
	}
	topics.n++
	w.b = wire.AppendArrayLength(append(w.b, topic[:]...), told, true)
	for i := first; i < next; i++ {
		if s := &f.slots[i]; f.told(s) {
			f.encodePartition(w, hints, s)
		}
	}
	w.b = wire.AppendNoTags(w.b, true)
	return next
}

func (f *shareRequest) encodePartition(w *replyWriter, hints *leaderHints, s *shareSlot) {
	w.b = wire.AppendInt32(w.b, s.id.Partition)
	if f.fetches {
		w.b = appendError(w.b, s.code, s.message)
	}
	w.b = appendError(w.b, s.ackCode, s.ackMessage)
	leader, epoch := int32(-1), int32(-1)
	if hints.wanted(s.code) || hints.wanted(s.ackCode) {
		leader, epoch, _ = hints.leader(f.topicOf(s), s.id.Partition)
	}
	w.b = wire.AppendNoTags(wire.AppendInt32(wire.AppendInt32(w.b, leader), epoch), true)
	if f.fetches {
		f.encodeRecords(w, s)
	}
	w.b = wire.AppendNoTags(w.b, true)
}

func (f *shareRequest) encodeRecords(w *replyWriter, s *shareSlot) {
	pieces := [1]perf.Piece{{Buffer: f.fetch.Batches, From: s.batches.from, To: s.batches.to}}
	if size := pieces[0].Len(); size == 0 {
		w.b = wire.AppendArrayLength(w.b, 0, true)
	} else if f.e.outline != nil {
		f.e.outline.writeTo(w)
	} else {
		f.fetch.Batches.Retain()
		w.appendRecords(f.loop.server.o.Pool, pieces[:], size)
	}
	ranges := w.openCount(s.acquired.to - s.acquired.from)
	for _, a := range f.fetch.Acquired[s.acquired.from:s.acquired.to] {
		for first := a.First; first < a.Next; first += f.batchSize {
			w.b = wire.AppendInt64(wire.AppendInt64(w.b, first), min(first+f.batchSize, a.Next)-1)
			w.b = wire.AppendNoTags(wire.AppendInt16(w.b, a.Deliveries), true)
			ranges.n++
		}
	}
	w.closeCount(ranges)
}
