package kafka

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/internal/logs"
	"millrace/kafka/errcode"
)

// damageLogInterval is the minimum time between two log lines about damaged records.
const damageLogInterval = time.Second

// damageLog logs reads that hit corrupt or unreadable bytes. It logs at most once per damageLogInterval, because consumers
// retry constantly. The zero value is ready to use.
type damageLog struct {
	limiter   logs.Limiter
	search    sync.WaitGroup
	searching atomic.Bool // a goroutine is looking for the next good offset
}

// readPlace identifies the location of a failed read. segment is empty if the error already names it.
type readPlace struct {
	topic     string
	partition int32
	offset    int64 // -1 if the read was not by offset.
	segment   string
	position  int64
	shard     *engine.Shard // Nil if the read was not local.
}

// readFailed notes that a read of stored bytes failed and returns the code to answer.
func (s *Server) readFailed(p readPlace, err error) int16 {
	code := errcode.Of(err)
	if code != errcode.CorruptMessage && code != errcode.KafkaStorageError {
		return code
	}

	s.metrics.CorruptReads.Add(1)
	if p.shard != nil && p.offset >= 0 {
		if d, known := p.shard.DamageAt(p.offset); known && d.State == engine.DamageLost {
			code = errcode.CorruptMessage // Clients would retry for ever where the file is missing.
		}
	}
	if code == errcode.CorruptMessage && p.shard != nil && s.node.AwaitsRepair(p.shard, p.offset) {
		if p.offset >= 0 {
			p.shard.Suspect(p.offset)
		}
		return errcode.KafkaStorageError // Clients retry this one, while CORRUPT_MESSAGE ends a Java consumer's poll.
	}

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

// logDamage logs a failed read, with the next offset at which consumers can continue. Finding that offset reads the disk, so it
// runs on a goroutine, and on only one at a time in case the disk hangs.
func (s *Server) logDamage(p readPlace, fields []any) {
	const message = "stored records cannot be read: damaged or unreadable bytes"
	searches := false
	if p.shard != nil && p.offset >= 0 {
		searches = !s.damage.searching.Swap(true)
	}
	if !searches {
		s.o.Logger.Error(message, fields...)
		return
	}

	s.damage.search.Go(func() {
		defer s.damage.searching.Store(false)
		next, err := p.shard.Reader().NextGoodOffset(p.offset)
		if err == nil && next > p.offset {
			fields = append(fields, "next_good_offset", next,
				"remedy", "move consumers there with `millrace group reset-offsets --to-offset`")
		}
		s.o.Logger.Error(message, fields...)
	})
}
