// Package unpacking decides which packed appends go into a chunk in their canonical form, and encodes such chunks. It does no I/O.
//
// Invariants:
//   - The appends of a chunk have the same headers, apart from their form, and the same records either way. packed.Reader.Canonical
//     compares the records with the batch, and the encoder checks the chunk by decoding it.
//   - A chunk is never stored in more bytes than its appends had.
//   - Memory is a few times the sum of Bytes over the appends, whatever their bodies decompress to.
package unpacking

import (
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/packed"
)

const (
	// AppendBytesMax is the format's limit on a compressed chunk. Release 0.11.0 has unpacked appends up to it.
	AppendBytesMax = 32 << 20
	// unpackedBytesMax limits the canonical form of an append that is unpacked for a chunk. Encoding takes several times that memory, and
	// each reader needs all of it, whereas a packed append is sent as it is.
	unpackedBytesMax = 2 * chunkformat.ChunkBytes
	// expansionMax limits the work and the chunks that a byte from a producer can cause. A batch beyond it has little left to save.
	expansionMax = 256
)

// Unpacks reports whether an append is a packed one that may be unpacked for a chunk.
func Unpacks(h *model.AppendHeader) bool { return unpacksWithin(h, unpackedBytesMax) }

func unpacksWithin(h *model.AppendHeader, room int64) bool {
	return h.Packed() && packed.CanonicalBytesMax(h) <= min(room, AppendBytesMax, expansionMax*int64(h.Length))
}

// Bytes returns an upper bound on the size of an append in a chunk, which is close if it is unpacked.
func Bytes(h *model.AppendHeader) int64 {
	if Unpacks(h) {
		return max(packed.CanonicalBytesMax(h), int64(h.Length))
	}
	return int64(h.Length)
}

// Pays reports whether unpacking saves enough to be worth the CPU that each replay then costs, which is a fifth.
func Pays(unpackedDiskBytes, packedDiskBytes int64) bool {
	return 5*unpackedDiskBytes <= 4*packedDiskBytes
}

// Encoder compresses chunks. The zero value is ready. It serves one goroutine at a time, and reuses its buffers.
type Encoder struct {
	// Each form has its own encoder, since one goes by what it has learnt from its last chunks.
	asTheyAre, unpacked chunkformat.Encoder

	reader    packed.Reader
	canonical []byte
}

// Encode is chunkformat.Encoder.Encode. With unpack it stores the canonical form instead, if that pays. logBytes is the size to which the
// chunk decodes.
func (e *Encoder) Encode(dst, appends []byte, identity uint32, unpack bool) (_ []byte, _ chunkformat.Method, logBytes int64) {
	if unpack && e.unpack(appends, identity, unpackedBytesMax) {
		out, method := e.unpacked.Encode(dst, e.canonical, identity)
		if Pays(int64(len(out)-len(dst)), int64(len(appends))) {
			return out, method, int64(len(e.canonical))
		}
		dst = out[:len(dst)]
	}

	out, method := e.asTheyAre.Encode(dst, appends, identity)
	return out, method, int64(len(appends))
}

// FailedChecks is that of chunkformat.Encoder.
func (e *Encoder) FailedChecks() int { return e.asTheyAre.FailedChecks() + e.unpacked.FailedChecks() }

// unpack fills e.canonical, and reports whether that differs from appends. An append that might take it beyond bytesMax stays as it was
// stored. So does a body that cannot be unpacked, so that it holds up neither its neighbours nor a repair.
func (e *Encoder) unpack(appends []byte, identity uint32, bytesMax int64) (differs bool) {
	e.canonical = e.canonical[:0]
	copied := 0 // Nothing is copied until an append has been unpacked.
	for at := 0; at < len(appends); {
		var h model.AppendHeader
		if h.Parse(appends[at:], identity) != nil || int(h.Length) > len(appends)-at {
			return false
		}

		end := at + int(h.Length)
		if unpacksWithin(&h, bytesMax-int64(len(e.canonical))) {
			var err error
			e.canonical = append(e.canonical, appends[copied:at]...)
			copied = at
			if e.canonical, err = e.reader.Canonical(e.canonical, &h, appends[at:end]); err == nil {
				copied = end
				differs = true
			}
		}
		at = end
	}

	if differs {
		e.canonical = append(e.canonical, appends[copied:]...)
	}
	return differs
}

// Canonical returns whole appends with those unpacked for which bytesMax has room. It returns them as they are if they are invalid.
func Canonical(appends []byte, identity uint32, bytesMax int64) []byte {
	var e Encoder
	if !e.unpack(appends, identity, bytesMax) {
		return appends
	}
	return e.canonical
}
