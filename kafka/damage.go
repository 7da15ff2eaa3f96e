package kafka

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/internal/logs"
	"millrace/kafka/errcode"
)

// damageLogInterval is the least time between two lines about damage that reads met.
const damageLogInterval = time.Second

// damageLog counts reads that met bytes which do not verify or which the disk cannot give, and tells the
// operator of them, at most one each damageLogInterval: readers try again and again. The zero value is ready.
type damageLog struct {
	limiter   logs.Limiter
	search    sync.WaitGroup
	searching atomic.Bool // a goroutine is looking for the next good offset
}

// readPlace is what was read. segment is empty where the error names it.
type readPlace struct {
	topic     string
	partition int32
	offset    int64 // -1: not by offset
	segment   string
	position  int64
	shard     *engine.Shard // nil: not by offset, or not local
}

// readFailed notes that a read of stored bytes failed and returns the code to answer.
func (s *Server) readFailed(p readPlace, err error) int16 {
	code := errcode.Of(err)
	if code != errcode.CorruptMessage && code != errcode.KafkaStorageError {
		return code
	}
	s.metrics.CorruptReads.Add(1)
	suppressed, ok := s.damage.limiter.Allow(s.o.Now(), damageLogInterval)
	if !ok {
		return code
	}
	fields := []any{"topic", p.topic, "partition", p.partition}
	if p.offset >= 0 {
		fields = append(fields, "offset", p.offset)
	}
	if p.segment != "" {
		fields = append(fields, "segment", p.segment, "position", p.position)
	}
	fields = append(fields, "err", err, "suppressed", suppressed)
	s.logDamage(p, fields)
	return code
}

// logDamage adds the offset at which consumers can go on. Finding it reads the disk, so a goroutine does that, and only one
// at a time in case the disk hangs.
func (s *Server) logDamage(p readPlace, fields []any) {
	const message = "stored records cannot be read: damaged or unreadable bytes"
	if p.shard == nil || s.damage.searching.Swap(true) {
		s.o.Logger.Error(message, fields...)
		return
	}
	s.damage.search.Go(func() {
		defer s.damage.searching.Store(false)
		if next, err := p.shard.Reader().NextGoodOffset(p.offset); err == nil && next > p.offset {
			fields = append(fields, "next_good_offset", next, "remedy", "move consumers there with `millrace group reset-offsets --to-offset`")
		}
		s.o.Logger.Error(message, fields...)
	})
}
