package engine

import (
	"io"
	"sync"

	"millrace/engine/ondisk"
	"millrace/engine/sampling"
)

// unsampledBytesMax is the size below which a segment is taken to shrink as the last one has. A sample would add much to its cost.
const unsampledBytesMax = 16 << 20

// sampler gives the segments of a store their sampling.Verdict.
type sampler struct {
	mu sync.Mutex // held over I/O
	sampling.Sampler
}

// shrinks reports whether a plain segment shrinks, or a compressed one by unpacking. Damage makes no sample, and is recorded. It blocks.
func (p *sampler) shrinks(s *segment) bool {
	sh := s.shard
	if !s.sample.Shrinks() && !s.compressed && s.unpackedBytes() < unsampledBytesMax {
		s.sample.Expect(sh.compression.lastPermille.Load())
	}
	if s.sample.Shrinks() || s.doesNotShrink() {
		return s.sample.Shrinks()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	size := s.logBytes()
	background := backgroundIO{store: sh.store}
	err := background.fromCache(s, func(file io.ReaderAt) error {
		from := func(offset int64) ondisk.Extents { return s.extentsFrom(file, offset) }
		described := sampling.Segment{Base: s.base, End: s.next.Load(), Identity: sh.identity, Compressed: s.compressed, From: from}
		permille, failedChecks, err := p.Measure(&described)
		sh.store.NoteFailedChecks(sh.id, failedChecks)
		s.sample.Expect(permille)
		return err
	})

	if err == nil && !s.sample.Shrinks() {
		s.refuseCompression(size)
	}
	return s.sample.Shrinks()
}

// doesNotShrink reports whether the segment is known not to be worth compressing.
func (s *segment) doesNotShrink() bool {
	return s.settled.Load() || s.sample.Refused(s.logBytes())
}

// refuseCompression notes that the segment is not worth compressing at the given size. It blocks.
func (s *segment) refuseCompression(size int64) {
	s.sample.Refuse(size)
	if s.compressed {
		s.settle()
	}
}
