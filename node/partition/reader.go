package partition

import (
	"fmt"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/tier"
	"millrace/packed"
)

// Isolation is the isolation level of a read. The values are Kafka's, and are part of the protocol between nodes.
type Isolation uint8

// The isolation levels.
const (
	ReadUncommitted Isolation = iota // up to the high watermark
	ReadCommitted                    // up to the last stable offset, without the records of aborted transactions
)

// Limit returns the first offset that is not visible at this level.
func (i Isolation) Limit(state engine.State) int64 {
	if i == ReadCommitted {
		return state.LastStable
	}
	return state.HighWatermark
}

// Scan holds the parameters of one call to Reader.Scan.
type Scan struct {
	From, To  int64 // To is at most Isolation.Limit
	Isolation Isolation
	BytesMax  int // log bytes to read, rounded up to a block; those of packed appends count decompressed
	// Blocking allows waiting for the disk. Without it, such a step fails with engine.ErrNeedsLoad.
	Blocking bool
	// IfFull says whether a blocking step waits for room to decode a chunk in.
	IfFull engine.IfFull
	// UnpackBytesMax, if positive, ends the step with packed.ErrBudget rather than decompress more. Otherwise the step may wait for
	// memory to decompress in.
	UnpackBytesMax int64
}

// Record is a record that a Reader yields. Its bytes may be memory-mapped; a fault while reading them ends the scan with an
// error.
type Record struct {
	model.Record
	Append      *model.AppendHeader // distinguishes control records from data
	StoredBytes int                 // before compression
}

// Visitor receives the records of a scan.
type Visitor interface {
	// Visit reports whether the scan should continue. The record is valid only during the call.
	Visit(*Record) bool
}

// Reader yields the records of this node's replicas, whether packed or not, after verifying their checksums. It belongs to one
// goroutine at a time, and allocates nothing in the steady state.
type Reader struct {
	step   step
	filler filler
}

// step is the part of a scan that touches mapped bytes.
type step struct {
	span     engine.Span
	records  packed.Reader
	record   Record
	visitor  Visitor
	next     int64
	bytesMax int

	aborted []model.Aborted
	judged  int64 // the base offset of the last transactional append
	dropped bool  // and whether it was aborted
}

// Scan visits the first records of a range, and returns the offset to continue at. That is above From unless the range is
// empty or there is an error. It never waits for the object store: see tier.ErrLoading.
func (r *Reader) Scan(log tier.Log, scan Scan, v Visitor) (next int64, err error) {
	defer r.step.span.Release()
	next, err = r.scanSpan(log, scan, v)
	switch {
	case r.step.span.Len() == 0 || !log.FallBack(&r.step.span, next, err):
		return next, err
	case next > scan.From:
		return next, nil
	}
	return r.scanSpan(log, scan, v)
}

// scanSpan is one attempt of Scan. It keeps the span.
func (r *Reader) scanSpan(log tier.Log, scan Scan, v Visitor) (next int64, err error) {
	s := &r.step
	s.span.Release()
	// Get the aborted transactions first: the shard forgets a transaction once its records are deleted, but a span would keep
	// those records readable.
	s.aborted, s.judged = s.aborted[:0], -1
	if scan.Isolation == ReadCommitted {
		s.aborted, scan.To, err = log.AppendAborted(s.aborted, scan.From, scan.To, scan.Blocking)
		if err != nil {
			return scan.From, err
		}
	}
	s.span.IfFull = scan.IfFull
	if err = log.Read(&s.span, scan.From, scan.To, scan.BytesMax, scan.Blocking); err != nil {
		return scan.From, err
	}
	if s.span.Len() == 0 { // compaction removed the remaining records
		return max(scan.From, scan.To), nil
	}
	s.record.Append, s.visitor, s.next, s.bytesMax = &s.records.Header, v, scan.From, scan.BytesMax
	s.records.Reset(packed.Source{Bytes: s.span.Bytes(), AtBlock: s.span.AtBlock, Header: s.span.Header, Identity: log.Shard.Identity(),
		From: scan.From, UpTo: scan.To, UnpackBytesMax: scan.UnpackBytesMax, Cache: log.Shard.Contents(), Shard: log.Shard.ID()})
	defer s.records.Close()
	err = engine.Guard(s)
	if err != nil && scan.Blocking {
		err = fmt.Errorf("%s: %w", s.span.Place(), err)
	}
	return min(s.next, scan.To), err
}

// RunGuarded implements engine.Guarded.
func (s *step) RunGuarded() error {
	bytes := 0
	for r := &s.record; s.records.Next(); {
		r.Record, r.StoredBytes = s.records.Record, len(s.records.Raw())
		r.TimestampDelta = s.records.Timestamp()
		more := (len(s.aborted) > 0 && s.isAborted(r.Append)) || s.visitor.Visit(r)
		s.next = r.Offset + 1

		// The span limits only the compressed size. The scan ends where it would if the append had blocks.
		bytes += r.StoredBytes
		enough := bytes >= s.bytesMax && r.Append.Packed() && (r.Offset == r.Append.LastOffset || bytes >= model.BlockPayloadTarget)
		if !more || enough {
			return nil
		}
	}
	if s.records.Err() == nil {
		s.next = max(s.next, s.span.Offset, s.records.NextOffset())
	}
	return s.records.Err()
}

func (s *step) isAborted(h *model.AppendHeader) bool {
	if h.Flags&model.FlagTransactional == 0 {
		return false
	}
	if h.BaseOffset != s.judged {
		s.judged = h.BaseOffset
		s.dropped = slices.ContainsFunc(s.aborted, func(a model.Aborted) bool {
			return a.ProducerID == h.ProducerID && a.First <= h.LastOffset && h.BaseOffset < a.Last
		})
	}
	return s.dropped
}
