package engine

import (
	"io"
	"sync"
	"sync/atomic"

	"millrace/engine/chunkformat"
	"millrace/engine/ondisk"
)

// sampleBytes is the size from which a sample takes no further append.
const sampleBytes = 64 << 10

// sampleVerdict remembers whether samples of a plain segment have shrunk.
type sampleVerdict struct {
	shrinks atomic.Bool
	refused atomic.Int64 // the segment's size when they did not, or 0
}

// rejects reports whether the segment is not worth compressing. One that has doubled since gets another chance.
func (v *sampleVerdict) rejects(s *segment) bool { return s.logBytes() < 2*v.refused.Load() }

// sampler finds out whether segments shrink, so that random or compressed records cost neither files nor CPU.
type sampler struct {
	mu      sync.Mutex // held over I/O
	encoder *chunkformat.Encoder
}

// shrinks reports whether a plain segment shrinks at its start or in its middle. Damage makes no sample, and is recorded. It blocks.
func (p *sampler) shrinks(s *segment) bool {
	verdict := &s.sample
	if verdict.shrinks.Load() || s.shard.compression.shrank.Load() {
		return true
	}
	if verdict.rejects(s) {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.encoder == nil {
		p.encoder = new(chunkformat.Encoder)
	}

	size := s.logBytes()
	background := backgroundIO{store: s.shard.store}
	err := background.fromCache(s, func(file io.ReaderAt) error {
		for _, offset := range [...]int64{s.base, (s.base + s.next.Load()) / 2} {
			appends, err := s.takeSample(file, offset)
			if err != nil {
				return err
			}
			if len(appends) > 0 && len(appends) <= ondisk.CompressedAppendMax {
				if _, method := p.encoder.Encode(nil, appends, s.shard.identity); method != chunkformat.Plain {
					verdict.shrinks.Store(true)
					break
				}
			}
		}
		return nil
	})

	if err == nil && !verdict.shrinks.Load() {
		verdict.refused.Store(size)
	}
	return verdict.shrinks.Load()
}

// takeSample returns some intact appends from about offset on.
func (s *segment) takeSample(file io.ReaderAt, offset int64) (appends []byte, err error) {
	for scan := s.scanFrom(file, offset); scan.More() && len(appends) < sampleBytes; {
		_, stored, err := s.step(scan)
		if stored == nil {
			return appends, err
		}
		if len(stored) > chunkformat.ChunkBytes-len(appends) { // Only a single append may exceed a chunk.
			appends = nil
		}
		appends = append(appends, stored...)
	}
	return appends, nil
}
