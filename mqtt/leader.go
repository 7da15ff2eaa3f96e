package mqtt

import (
	"errors"
	"math"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/node"
)

func (f *feed) partition() (node.Partition, error) {
	// The loop reads and appends for all its clients at once.
	topic := node.TopicRef{ID: f.id.Topic, ByID: true, Session: f.loop.node.Access.Internal(), Operation: acl.Read}
	return f.loop.lookup.Partition(topic, f.id.Partition)
}

// readable returns the shard if this node leads it and its high watermark covers all that earlier leaders committed.
func (f *feed) readable() *engine.Shard {
	if p, err := f.partition(); err == nil {
		if state, err := p.State(p.LeaderEpoch); err == nil && state.HighWatermark >= p.Shard.EpochStart() {
			return p.Shard
		}
	}
	return nil
}

// serve answers a request to the partition's leader.
func (f *feed) serve(q *request, reply func(*response)) {
	switch shard := f.readable(); {
	case q.Op == opAppend:
		s := &submission{done: func(s status, offset int64) { reply(&response{Status: s, Offset: offset}) }}
		s.submit(f, q.Records, q.Producer, -1)
	case shard == nil:
		reply(&response{Status: statusRetry})
	case q.Op == opRead:
		f.serveRead(shard, q, reply)
	case q.Position.Offset < 0:
		f.loop.work(func() *response { return locate(shard, q.Position) }, reply)
	default:
		reply(locate(shard, q.Position))
	}
}

// locate turns a position into an offset of the log as it is now. For a timestamp it blocks.
func locate(shard *engine.Shard, p position) *response {
	state := shard.State()
	r := &response{Offset: min(p.Offset, state.HighWatermark), LogStart: state.LogStart, End: state.HighWatermark, LogEnd: shard.NextOffset(), Epoch: state.LeaderEpoch}
	if p.Offset < 0 {
		offset, _, _, found, err := shard.OffsetForTimestamp(-p.Offset)
		if r.Offset = r.End; err != nil {
			r.Status = statusRetry
		} else if found {
			r.Offset = min(offset, r.End)
		}
	} else if _, end := shard.EndOffsetForEpoch(p.Epoch); end >= 0 {
		r.Offset = min(r.Offset, end)
	}
	return r
}

func (f *feed) serveRead(shard *engine.Shard, q *request, reply func(*response)) {
	l, offset := f.loop, q.Position.Offset
	if q.Wait {
		if shard.Watch(l.inbox.Index); shard.State().HighWatermark == offset {
			f.polls = append(f.polls, func() { f.serve(&request{Op: opRead, Position: q.Position}, reply) })
			return
		}
	}
	p := new(page)
	if l.pageReader.read(p, shard, offset, false) == nil {
		reply(p.response())
		return
	}
	topic := l.image.TopicByID(f.id.Topic)
	l.work(func() *response {
		err := new(pageReader).read(p, shard, offset, true)
		if err == nil {
			return p.response()
		}
		if topic != nil && !errors.Is(err, engine.ErrOffsetOutOfRange) && !shard.Gone() {
			l.server.warn("MQTT subscribers cannot read records; damaged ones are skipped", "topic", topic.Name, "partition", f.id.Partition, "offset", offset, "err", err)
		}
		if next, err := shard.NextGoodOffset(offset); err == nil && next > offset {
			return &response{Offset: min(next, p.end), End: p.end, Epoch: p.epoch}
		}
		return &response{Status: statusRetry}
	}, reply)
}

func (f *feed) answerPolls() {
	polls := f.polls
	f.polls = nil
	for _, answer := range polls {
		answer()
	}
}

// producer makes an append idempotent, so that it can be repeated after a change of leader. ID is -1 for none.
type producer struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// submission is an append on its way through the local engine. It is reusable once done has run.
type submission struct {
	append  engine.Append
	records []byte
	count   int
	done    func(s status, baseOffset int64) // may run before submit returns
}

func (s *submission) submit(f *feed, records []byte, by producer, leaderEpoch int32) {
	p, err := f.partition()
	var r model.Record
	h := model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}
	for s.records, s.count = records, 0; nextRecord(&records, &r); s.count++ {
		if h.MaxTimestamp = max(h.MaxTimestamp, r.TimestampDelta); s.count == 0 {
			h.BaseTimestamp = r.TimestampDelta
		}
	}
	if err != nil || p.UnderMinISR || s.count == 0 || p.Shard.Occupied() || leaderEpoch >= 0 && leaderEpoch != p.LeaderEpoch {
		s.done(statusRetry, -1)
		return
	}
	if h.LastOffset = int64(s.count - 1); by.ID >= 0 {
		h.ProducerID, h.ProducerEpoch = by.ID, by.Epoch
		h.BaseSequence, h.LastSequence = by.Sequence, (by.Sequence+int32(s.count-1))&math.MaxInt32
	}
	if p.Config.LogAppendTime {
		h.Flags, h.MaxTimestamp = model.FlagLogAppendTime, f.loop.now.UnixMilli()
	}
	s.append = engine.Append{Loop: f.loop.inbox.Index, Owner: s, ExpectedEpoch: p.LeaderEpoch, RequireHighWatermark: true, Header: h}
	err = p.Shard.Submit(&s.append, s)
	if s.records = nil; err != nil {
		s.done(statusOf(err), -1)
		return
	}
	f.loop.net.Yield()
}

// SizeBound implements engine.Encoder.
func (s *submission) SizeBound() int { return model.SizeBound(s.count, len(s.records)) }

// EncodeAppend implements engine.Encoder.
func (s *submission) EncodeAppend(b *model.Builder, offset int64) error {
	var r model.Record
	for rest := s.records; nextRecord(&rest, &r); offset++ {
		r.Offset, r.TimestampDelta = offset, r.TimestampDelta-b.Header.BaseTimestamp
		b.Add(&r)
	}
	return nil
}

// Appended implements engine.Owner.
func (s *submission) Appended(a *engine.Append) { s.done(statusOf(a.Err), a.BaseOffset) }

func statusOf(err error) status {
	switch {
	case err == nil:
		return statusOK
	case errors.Is(err, engine.ErrStorage):
		return statusFull
	case errors.Is(err, engine.ErrOutOfOrderSequence), errors.Is(err, engine.ErrInvalidProducerEpoch):
		return statusSequence
	}
	return statusRetry
}
