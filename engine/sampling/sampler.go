// Package sampling finds out from a few appends whether a segment will shrink, so that random or compressed records cost neither files
// nor CPU, and estimates the room that its compressed copy needs.
package sampling

import (
	"slices"

	"millrace/engine/chunkformat"
	"millrace/engine/ondisk"
	"millrace/engine/unpacking"
)

const (
	// sampleBytes is the size from which a sample takes no further append. Those that are unpacked get a second chance with a whole
	// chunk: in less, they may seem to shrink no better than in their large batches.
	sampleBytes = 64 << 10
	// compressedSamples is in how many places a compressed segment is searched for packed appends.
	compressedSamples = 4
)

// Segment is what a Sampler needs of a segment.
type Segment struct {
	Base, End  int64 // offsets
	Identity   uint32
	Compressed bool
	// From returns the extents from an offset on, or from a little before.
	From func(offset int64) ondisk.Extents
}

// Sampler takes samples for one goroutine at a time. The zero value is ready.
type Sampler struct{ encoder *unpacking.Encoder }

// Measure returns the Permille to which samples of a plain segment shrink, or those of a compressed one by unpacking. Damage makes no
// sample. failedChecks is that of chunkformat.Encoder.
func (p *Sampler) Measure(s *Segment) (permille int64, failedChecks int, err error) {
	if p.encoder == nil {
		p.encoder = new(unpacking.Encoder)
	}
	if s.Compressed {
		permille, err = p.ofCompressed(s)
	} else {
		permille, err = p.ofPlain(s)
	}
	return permille, p.encoder.FailedChecks(), err
}

// Permille returns the thousandths of its size to which something has shrunk, or 0 if it has not shrunk by a tenth.
func Permille(after, before int64) int64 {
	if permille := 1000*after/before + 1; permille <= 901 {
		return permille
	}
	return 0
}

// ofPlain returns the result of Measure for the start of a plain segment, or else for its middle.
func (p *Sampler) ofPlain(s *Segment) (int64, error) {
	for _, offset := range [...]int64{s.Base, (s.Base + s.End) / 2} {
		for _, bytes := range [...]int64{sampleBytes, chunkformat.ChunkBytes} {
			taken, err := s.takeSample(offset, bytes)
			if err != nil {
				return 0, err
			}
			if len(taken.appends) == 0 {
				break
			}
			if permille := Permille(p.storedBytes(s, taken, true /* unpack */), int64(len(taken.appends))); permille > 0 {
				return permille, nil
			}
			if !taken.unpacks {
				break
			}
		}
	}
	return 0, nil
}

// ofCompressed returns the result of Measure for unpacking what a compressed segment has of packed appends.
func (p *Sampler) ofCompressed(s *Segment) (int64, error) {
	var samples []sample
	for i := range int64(compressedSamples) {
		offset := s.Base + (s.End-s.Base)*(2*i+1)/(2*compressedSamples)
		taken, err := s.takeSample(offset, chunkformat.ChunkBytes)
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
	return Permille(after, before), nil
}

// storedBytes returns the size of a sample as a chunk.
func (p *Sampler) storedBytes(s *Segment, taken sample, unpack bool) int64 {
	stored, _, _ := p.encoder.Encode(nil, taken.appends, s.Identity, unpack)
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
func (s *Segment) takeSample(offset, bytes int64) (taken sample, err error) {
	var counted, inChunk int64
	for scan := s.From(offset); scan.More() && counted < sampleBytes && inChunk < bytes; {
		e, stored, err := scan.Step()
		if stored == nil {
			return taken, err
		}

		unpacks := unpacking.Unpacks(&e.Header)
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
