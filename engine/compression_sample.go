package engine

import (
	"io"
	"sync"
	"sync/atomic"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// sampleBytes is the size from which a sample takes no further append.
const sampleBytes = 64 << 10

// sampleVerdict remembers whether samples of a plain segment have shrunk.
type sampleVerdict struct {
	share   atomic.Int64 // the thousandths of their size to which they did, or 0
	refused atomic.Int64 // the segment's size when they did not, or 0
}

// rejects reports whether the segment is not worth compressing. One that has doubled since gets another chance.
func (v *sampleVerdict) rejects(s *segment) bool { return s.logBytes() < 2*v.refused.Load() }

// shareOf returns the thousandths of its size to which something has shrunk, or 0 if it has not shrunk by a tenth.
func shareOf(compressed, plain int64) int64 {
	if share := 1000*compressed/plain + 1; share <= 901 {
		return share
	}
	return 0
}

// compressedBytes estimates the size of a segment whose samples have shrunk.
func (v *sampleVerdict) compressedBytes(s *segment) int64 {
	return s.logBytes() * v.share.Load() / 1000
}

// sampler finds out whether segments shrink, so that random or compressed records cost neither files nor CPU.
type sampler struct {
	mu      sync.Mutex // held over I/O
	encoder *chunkformat.Encoder
}

// shrinks reports whether a plain segment shrinks at its start or in its middle. Damage makes no sample, and is recorded. It blocks.
func (p *sampler) shrinks(s *segment) bool {
	verdict := &s.sample
	verdict.share.CompareAndSwap(0, s.shard.compression.lastShare.Load())
	if verdict.share.Load() > 0 {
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
			size := int64(len(appends))
			if s.shard.store.compressor.unpacks.Load() {
				appends = unpackSample(appends, s.shard.identity)
			}
			if len(appends) > 0 && len(appends) <= ondisk.CompressedAppendMax {
				if stored, method := p.encoder.Encode(nil, appends, s.shard.identity); method != chunkformat.Plain {
					verdict.share.Store(shareOf(int64(len(stored)), size))
					break
				}
			}
		}
		return nil
	})

	if err == nil && verdict.share.Load() == 0 {
		verdict.refused.Store(size)
	}
	return verdict.share.Load() > 0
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

// unpackSample returns verified appends in the form that a chunk would give them.
func unpackSample(appends []byte, identity uint32) (out []byte) {
	var reader packed.Reader
	defer reader.Close()
	for len(appends) > 0 {
		var h model.AppendHeader
		_ = h.Parse(appends, identity)
		stored := appends[:h.Length]
		appends = appends[h.Length:]

		before := len(out)
		if int64(before)+packed.CanonicalBytesMax(&h) <= ondisk.CompressedAppendMax {
			out, _ = reader.Canonical(out, &h, stored)
		}
		if len(out) == before {
			out = append(out, stored...)
		}
	}
	return out
}
