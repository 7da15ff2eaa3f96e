package chunkformat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"millrace/engine/model"
	"millrace/perf"
)

// The method Streams begins with a preamble: a checksum of all that follows it, flags, and the two sizes of the scratch that it needs.
const (
	flagsAt       = 4
	scratchAt     = 5
	positionsAt   = 9
	preambleBytes = 13

	hasWholeFlag = 1 << 0
)

// WorkspaceBytesMax is the most memory that a Decoder keeps for each call that has run at the same time as others: the scratch of a
// chunk of ChunkBytes, and the tables and buffers of zstd. A larger chunk takes up to twice its size, for that call only.
const WorkspaceBytesMax = scratchBytesKept + 1<<20

const scratchBytesKept = 2*ChunkBytes + 8<<10

// scratchBytesMax limits the decompressed streams and the tables of a chunk.
func scratchBytesMax(chunkBytes int) int { return 2*chunkBytes + 4<<10 }

// Decoder restores the appends of chunks. It is safe for concurrent use. As many calls run at once as there are CPUs; others wait.
type Decoder struct{ pool *workspaces }

// workspaces lends the most recently used workspace, so that there are only as many as were needed at once.
type workspaces struct {
	turns chan struct{}
	mu    sync.Mutex
	idle  []*workspace
}

// NewDecoder returns a decoder, which needs no closing.
func NewDecoder() Decoder {
	return Decoder{&workspaces{turns: make(chan struct{}, runtime.GOMAXPROCS(0))}}
}

// ScratchBytesMax returns the most memory that the decoder keeps.
func (d Decoder) ScratchBytesMax() int64 { return int64(cap(d.pool.turns)) * WorkspaceBytesMax }

func (p *workspaces) get() *workspace {
	p.turns <- struct{}{}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return newWorkspace()
	}
	w := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return w
}

func (p *workspaces) put(w *workspace) {
	w.release()
	p.mu.Lock()
	p.idle = append(p.idle, w)
	p.mu.Unlock()
	<-p.turns
}

// Decode verifies a chunk and returns its appends in dst, which is empty and should have room for c.Bytes. Of c it needs Method, Bytes
// and End. Any error means damage.
//
// Every append that it returns has a valid header. A body can fail its checksum only if it did so when it was stored: that of a
// placeholder or, with Streams, any that Encode was given.
func (d Decoder) Decode(dst, src []byte, c Chunk, identity uint32) ([]byte, error) {
	if c.Bytes < model.HeaderSize || c.Bytes > math.MaxInt32 {
		return nil, c.damaged(model.ErrMalformed)
	}
	dst = slices.Grow(dst[:0], int(c.Bytes))

	last, err := d.decode(dst, src, c, identity)
	if err == nil && last < c.End-1 {
		err = fmt.Errorf("it ends at offset %d: %w", last, model.ErrMalformed)
	}
	if err != nil {
		return nil, c.damaged(err)
	}
	return dst[:c.Bytes], nil
}

// damaged does not wrap the cause, because errors of package model reach clients as a corrupt message, which they do not retry.
func (c Chunk) damaged(cause error) error {
	return fmt.Errorf("chunk at %d with offsets %d to %d: %v", c.Position, c.Base, c.End-1, cause)
}

// decode fills dst[:c.Bytes], and returns the last offset.
func (d Decoder) decode(dst, src []byte, c Chunk, identity uint32) (last int64, err error) {
	if c.Method != Plain {
		w := d.pool.get()
		defer d.pool.put(w)
		switch c.Method {
		case Streams:
			return w.decodeStreams(dst[:c.Bytes], src, identity, nil /* expected */)
		case Zstd:
			src, err = w.zstd.DecodeAll(src, dst)
		default:
			err = fmt.Errorf("unknown method %d", c.Method)
		}
	}
	if err != nil {
		return 0, err
	}
	if int64(len(src)) != c.Bytes {
		return 0, fmt.Errorf("%d bytes instead of %d: %w", len(src), c.Bytes, model.ErrMalformed)
	}

	if dst = dst[:c.Bytes]; &dst[0] != &src[0] {
		perf.Copy(dst, src)
	}
	return verify(dst, identity)
}

// verify checks appends that have no checksums but their own, and returns the last offset.
func verify(appends []byte, identity uint32) (last int64, _ error) {
	var h model.AppendHeader
	for ; len(appends) > 0; appends = appends[h.Length:] {
		if err := h.Verify(appends, identity); err != nil && !isPlaceholder(appends, identity) {
			return 0, err
		}
	}
	return h.LastOffset, nil
}

// isPlaceholder reports whether b begins with an append of one record whose block has the inverse of its checksum.
func isPlaceholder(b []byte, identity uint32) bool {
	var h model.AppendHeader
	if h.Parse(b, identity) != nil || h.RecordCount != 1 || h.BlockCount != 1 || int(h.Length) > len(b) {
		return false
	}
	block := b[model.HeaderSize:h.Length]
	return ^binary.BigEndian.Uint32(block) == perf.UpdateCRC32C(identity, block[model.BlockSumStart:])
}

// workspace is the memory of one decoding.
type workspace struct {
	zstd      *zstd.Decoder
	scratch   []byte
	positions []uint32

	part        partReader
	headers     headerReader
	columns     [columnsMax]*column // those beyond columnCount give empty values
	columnCount int
	// fieldsLeft bounds the work for shapes that name many empty values.
	fieldsLeft int
}

func newWorkspace() *workspace {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true), // only options can fail
		zstd.WithDecoderLowmem(false))
	w := &workspace{zstd: d}
	all := make([]column, columnsMax)
	for i := range all {
		w.columns[i] = &all[i]
	}
	return w
}

// release drops the references to the chunk, and the scratch of a large one.
func (w *workspace) release() {
	for _, c := range w.columns[:w.columnCount] {
		*c = column{}
	}
	w.columnCount = 0
	w.part = partReader{}
	w.headers = headerReader{history: history{sequences: w.headers.sequences}}
	if cap(w.scratch)+4*cap(w.positions)+4*cap(w.headers.sequences) > scratchBytesKept {
		w.scratch = nil
		w.positions = nil
		w.headers.sequences = nil
	}
}

var errStreams = fmt.Errorf("its streams are %w", model.ErrMalformed)

// open verifies a chunk of the method Streams, and loads its first part.
func (w *workspace) open(src []byte, chunkBytes int, identity uint32) error {
	be := binary.BigEndian
	if len(src) < preambleBytes || be.Uint32(src) != perf.UpdateCRC32C(identity, src[flagsAt:]) {
		return model.ErrChecksum
	}
	if src[flagsAt]&^hasWholeFlag != 0 {
		return errors.New("it has flags of a newer release")
	}
	scratch, positions := int(be.Uint32(src[scratchAt:])), int(be.Uint32(src[positionsAt:]))
	if scratch+4*positions > scratchBytesMax(chunkBytes) {
		return errStreams
	}

	w.scratch = resized(w.scratch, scratch+wideCopyBytes)
	w.positions = resized(w.positions, positions)
	w.part = partReader{
		payload: cursor{b: slices.Clip(src[preambleBytes:])}, zstd: w.zstd,
		scratch: slices.Clip(w.scratch)[:scratch], positions: w.positions,
	}
	w.headers.load(&w.part, int64(chunkBytes))
	if !w.part.ok() {
		return errStreams
	}
	return nil
}

// resized returns a buffer of n elements with any content. It grows ahead, since the next chunk may need a little more.
func resized[T any](b []T, n int) []T {
	if n > cap(b) {
		return make([]T, n, n+min(n/8, 32<<10))
	}
	return b[:n]
}

// decodeStreams fills dst, and returns the last offset. Given the appends that are expected, it instead compares each with those, and
// then overwrites it with the next, which keeps dst in the CPU's cache.
func (w *workspace) decodeStreams(dst, src []byte, identity uint32, expected []byte) (last int64, _ error) {
	if err := w.open(src, len(dst), identity); err != nil {
		return 0, err
	}

	p := &w.part
	p.begin()
	for w.columnCount = producerColumn + 1; w.columnCount < columnsMax && !p.directory.done() && p.ok(); w.columnCount++ {
		w.columns[w.columnCount].load(p)
	}
	if !p.ok() || !p.directory.done() || !p.payload.done() {
		return 0, errStreams
	}

	at := 0
	w.fieldsLeft = len(dst)
	for at <= len(dst) && w.headers.next() {
		at = w.putAppend(dst, at, identity)
		if expected != nil && at <= len(dst) && bytes.Equal(dst[:at], expected[:at]) {
			dst, expected = dst[:len(dst)-at], expected[at:]
			at = 0
		} else if expected != nil {
			return 0, errStreams
		}
	}
	if at != len(dst) || !w.headers.ok() {
		return 0, errStreams
	}
	return w.headers.header.LastOffset, nil
}
