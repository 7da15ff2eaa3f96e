package partition

import (
	"errors"
	"math"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/rpc"
)

const anyEpoch = -1

// Submission appends one batch to the local engine. It can be reused once done has run.
type Submission struct {
	client  *Client
	append  engine.Append
	shard   *engine.Shard
	records []byte
	count   int
	done    func(AppendResponse, error)
}

// NewSubmission returns a submission whose outcome goes to done, on the client's loop.
func NewSubmission(c *Client, done func(AppendResponse, error)) *Submission {
	return &Submission{client: c, done: done}
}

// Submit assigns offsets to a batch immediately, provided that this node leads the partition in leaderEpoch; -1 matches any
// epoch. Unlike an Appender it never retries the batch, and done may run before it returns.
func (s *Submission) Submit(q AppendRequest, leaderEpoch int32) {
	c := s.client
	p, err := c.find(q.Shard)
	var r model.Record
	h := model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}
	s.count = 0
	for rest := q.Records; NextRecord(&rest, &r); s.count++ {
		h.MaxTimestamp = max(h.MaxTimestamp, r.TimestampDelta)
		if s.count == 0 {
			h.BaseTimestamp = r.TimestampDelta
		}
	}
	if err != nil || p.UnderMinISR || p.Topic.Mirroring() || s.count == 0 || p.Shard.Occupied() ||
		leaderEpoch != anyEpoch && leaderEpoch != p.LeaderEpoch {
		s.done(AppendResponse{}, rpc.ErrRetry)
		return
	}
	h.LastOffset = int64(s.count - 1)
	if by := q.Producer; by.ID >= 0 {
		h.ProducerID, h.ProducerEpoch = by.ID, by.Epoch
		h.BaseSequence, h.LastSequence = by.Sequence, (by.Sequence+int32(s.count-1))&math.MaxInt32
	}
	if p.Config.LogAppendTime {
		h.Flags, h.MaxTimestamp = model.FlagLogAppendTime, p.Shard.Store().AppendTime(time.Now())
	}
	s.append = engine.Append{Loop: c.sink, Owner: s, ExpectedEpoch: p.LeaderEpoch, RequireHighWatermark: true, Volatile: q.Volatile,
		Header: h}
	s.shard, s.records = p.Shard, q.Records
	err = p.Shard.Submit(&s.append, s)
	s.records = nil
	if err != nil {
		s.done(s.outcomeOf(err, -1))
	} else if c.net != nil {
		c.net.Yield()
	}
}

// SizeBound implements engine.Encoder.
func (s *Submission) SizeBound() int { return model.SizeBound(s.count, len(s.records)) }

// EncodeAppend implements engine.Encoder.
func (s *Submission) EncodeAppend(b *model.Builder, offset int64) error {
	var r model.Record
	for rest := s.records; NextRecord(&rest, &r); offset++ {
		r.Offset, r.TimestampDelta = offset, r.TimestampDelta-b.Header.BaseTimestamp
		b.Add(&r)
	}
	return nil
}

// Appended implements engine.Owner.
func (s *Submission) Appended(a *engine.Append) { s.done(s.outcomeOf(a.Err, a.BaseOffset)) }

func (s *Submission) outcomeOf(err error, offset int64) (AppendResponse, error) {
	switch {
	case err == nil:
		return AppendResponse{Offset: offset}, nil
	case errors.Is(err, engine.ErrStorage) && !s.client.replaceable(s.shard):
		return AppendResponse{Full: true}, nil
	case errors.Is(err, engine.ErrOutOfOrderSequence), errors.Is(err, engine.ErrInvalidProducerEpoch):
		return AppendResponse{OutOfOrder: true}, nil
	}
	return AppendResponse{}, rpc.ErrRetry
}
