package engine

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/chunkformat"
	"millrace/engine/ondisk"
	"millrace/engine/unpacking"
)

const (
	// sampleBytes is the size from which a sample takes no further append. Those that are unpacked get a second chance with a whole
	// chunk: in less, they may seem to shrink no better than in their large batches.
	sampleBytes = 64 << 10
	// unsampledBytesMax is the size below which a segment is taken to shrink as the last one has. A sample would add much to its cost.
	unsampledBytesMax = 16 << 20
	// compressedSamples is in how many places a compressed segment is searched for packed appends.
	compressedSamples = 4
)

// sampleVerdict remembers whether samples of a segment have shrunk.
type sampleVerdict struct {
	share atomic.Int64 // the thousandths of their size on disk to which they did, or 0
	// refused is the segment's size when they did not, or 0. What was found without unpacking says nothing once that is enabled.
	refused, refusedUnpacked atomic.Int64
}

func (v *sampleVerdict) refusal(unpack bool) *atomic.Int64 {
	if unpack {
		return &v.refusedUnpacked
	}
	return &v.refused
}

// rejects reports whether the segment is not worth compressing. One that has doubled since gets another chance.
func (v *sampleVerdict) rejects(s *segment) bool {
	return s.settled.Load() || s.logBytes() < 2*v.refusal(s.shard.store.compressor.unpacks.Load()).Load()
}

// refuse notes that a segment is not worth compressing at the given size. It blocks.
func (v *sampleVerdict) refuse(s *segment, size int64, unpack bool) {
	v.share.Store(0)
	if s.compressed {
		s.settle()
	} else {
		v.refusal(unpack).Store(size)
	}
}

// shareOf returns the thousandths of its size to which something has shrunk, or 0 if it has not shrunk by a tenth.
func shareOf(compressed, plain int64) int64 {
	if share := 1000*compressed/plain + 1; share <= 901 {
		return share
	}
	return 0
}

// compressedBytes estimates the size of a segment whose samples have shrunk.
func (v *sampleVerdict) compressedBytes(s *segment) int64 {
	return s.diskBytes() * v.share.Load() / 1000
}

// sampler finds out whether segments shrink, so that random or compressed records cost neither files nor CPU.
type sampler struct {
	mu      sync.Mutex // held over I/O
	encoder *unpacking.Encoder
}

// shrinks reports whether a plain segment shrinks, or a compressed one by unpacking. Damage makes no sample, and is recorded. It blocks.
func (p *sampler) shrinks(s *segment) bool {
	verdict := &s.sample
	if !s.compressed && s.unpackedBytes() < unsampledBytesMax {
		verdict.share.CompareAndSwap(0, s.shard.compression.lastShare.Load())
	}
	if verdict.share.Load() > 0 {
		return true
	}
	if verdict.rejects(s) {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.encoder == nil {
		p.encoder = new(unpacking.Encoder)
	}

	size := s.logBytes()
	unpack := s.shard.store.compressor.unpacks.Load()
	var share int64
	background := backgroundIO{store: s.shard.store}
	err := background.fromCache(s, func(file io.ReaderAt) (err error) {
		if s.compressed {
			share, err = p.shareOfCompressed(s, file)
		} else {
			share, err = p.shareOfPlain(s, file, unpack)
		}
		return err
	})

	s.shard.store.NoteFailedChecks(s.shard.id, p.encoder.FailedChecks())
	if share > 0 {
		verdict.share.Store(share)
	} else if err == nil {
		verdict.refuse(s, size, unpack)
	}
	return share > 0
}

// shareOfPlain returns sampleVerdict.share for the start of a plain segment, or else for its middle.
func (p *sampler) shareOfPlain(s *segment, file io.ReaderAt, unpack bool) (int64, error) {
	for _, offset := range [...]int64{s.base, (s.base + s.next.Load()) / 2} {
		for _, bytes := range [...]int64{sampleBytes, chunkformat.ChunkBytes} {
			taken, err := s.takeSample(file, offset, bytes, unpack)
			if err != nil {
				return 0, err
			}
			if len(taken.appends) == 0 {
				break
			}
			if share := shareOf(p.storedBytes(s, taken, unpack), int64(len(taken.appends))); share > 0 {
				return share, nil
			}
			if !taken.unpacks {
				break
			}
		}
	}
	return 0, nil
}

// shareOfCompressed returns sampleVerdict.share for unpacking what a compressed segment has of packed appends.
func (p *sampler) shareOfCompressed(s *segment, file io.ReaderAt) (int64, error) {
	var samples []sample
	for i := range int64(compressedSamples) {
		offset := s.base + (s.next.Load()-s.base)*(2*i+1)/(2*compressedSamples)
		taken, err := s.takeSample(file, offset, chunkformat.ChunkBytes, true /* unpack */)
		if err != nil {
			return 0, err
		}
		if len(taken.appends) > 0 {
			samples = append(samples, taken)
		}
	}
	if !slices.ContainsFunc(samples, func(taken sample) bool { return taken.unpacks }) {
		return 0, nil
	}

	// Each sample stands for as many offsets as any other, so its sizes are scaled to a million.
	var before, after int64
	for _, taken := range samples {
		before += p.storedBytes(s, taken, false /* unpack */) << 20 / taken.offsets
		after += p.storedBytes(s, taken, true /* unpack */) << 20 / taken.offsets
	}
	if before == 0 || !unpacking.Pays(after, before) {
		return 0, nil
	}
	return shareOf(after, before), nil
}

// storedBytes returns the size of a sample as a chunk.
func (p *sampler) storedBytes(s *segment, taken sample, unpack bool) int64 {
	stored, _, _ := p.encoder.Encode(nil, taken.appends, s.shard.identity, unpack)
	return int64(len(stored))
}

// sample is some intact appends that fit into one chunk.
type sample struct {
	appends []byte
	offsets int64 // that they cover
	unpacks bool  // some may be unpacked
}

// takeSample returns a sample from about offset on, which ends once it takes so many bytes in a chunk. It is empty if an append there is
// too large to be compressed.
func (s *segment) takeSample(file io.ReaderAt, offset, bytes int64, unpack bool) (taken sample, err error) {
	var counted, inChunk int64
	for scan := s.scanFrom(file, offset); scan.More() && counted < sampleBytes && inChunk < bytes; {
		e, stored, err := s.step(scan)
		if stored == nil {
			return taken, err
		}

		unpacks := unpack && unpacking.Unpacks(&e.Header)
		size := int64(len(stored))
		if unpacks {
			size = unpacking.Bytes(&e.Header)
		}
		if inChunk+size > chunkformat.ChunkBytes { // Only a single append may exceed a chunk, and the larger part is taken.
			if inChunk >= chunkformat.ChunkBytes/2 {
				break
			}
			taken, inChunk = sample{}, 0
		}
		if size > ondisk.CompressedAppendMax {
			break
		}

		taken.appends = append(taken.appends, stored...)
		taken.offsets += e.End - e.Base
		taken.unpacks = taken.unpacks || unpacks
		inChunk += size
		if !unpacks {
			counted += size
		}
	}
	return taken, nil
}
