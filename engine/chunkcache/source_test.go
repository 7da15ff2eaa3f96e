package chunkcache

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

// The test's files have this many chunks, and shrink their records by this factor.
const (
	fileChunks = 5
	shrinkage  = 64
)

var (
	errLost  = errors.New("the chunk is lost")
	errFlaky = errors.New("the request has failed")
)

// testLog has chunks of one size. Each byte has an offset.
type testLog struct {
	number     int32
	chunkBytes int64
	chunks     int64
	lost       map[int64]bool // by base offset
	// Its source is silent until these times.
	preparesAt, readsAt time.Time

	mu    sync.Mutex
	woken chan struct{}
}

func (l *testLog) ID() model.ShardID { return model.ShardID{Partition: l.number} }

func (l *testLog) key() Key { return Key{Shard: l} }

func (l *testLog) end() int64 { return l.chunks * l.chunkBytes }

func (l *testLog) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.woken != nil {
		close(l.woken)
		l.woken = nil
	}
}

// nextWake returns a channel that the next Wake closes.
func (l *testLog) nextWake() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.woken == nil {
		l.woken = make(chan struct{})
	}
	return l.woken
}

// mark is what the chunk at base begins and ends with, as stored and as decoded.
func (l *testLog) mark(base int64) uint64 { return uint64(l.number+1)<<40 | uint64(base) }

// holds reports whether a leased chunk has the bytes of an offset.
func (l *testLog) holds(c *Chunk, offset int64) bool {
	b, mark := c.Appends(), l.mark(offset-offset%l.chunkBytes)
	return int64(len(b)) == l.chunkBytes && binary.BigEndian.Uint64(b) == mark && binary.BigEndian.Uint64(b[len(b)-8:]) == mark
}

// testSource serves testLogs. It takes 2 ms to decode a MiB.
type testSource struct {
	latency  time.Duration
	flaky    float64 // the share of the requests that fail
	seed     uint64
	onDecode func()

	reads, decoded atomic.Int64
	jobs           sync.WaitGroup
}

func (*testSource) Locate(log Shard, offset int64) (*File, error) {
	l := log.(*testLog)
	first, size := offset/l.chunkBytes, l.chunkBytes/shrinkage
	f := &File{Name: string(rune('a' + first/fileChunks))}
	for i := first; i < l.chunks && i/fileChunks == first/fileChunks; i++ {
		f.Chunks = append(f.Chunks,
			chunkformat.Chunk{Base: i * l.chunkBytes, End: (i + 1) * l.chunkBytes, Bytes: l.chunkBytes, Position: i * size, Size: size})
	}
	return f, nil
}

func (*testSource) Prepare(log Shard, _ chunkformat.Chunk) error {
	time.Sleep(time.Until(log.(*testLog).preparesAt))
	return nil
}

func (s *testSource) Read(log Shard, _ string, position, size int64) ([]byte, error) {
	l := log.(*testLog)
	request := s.reads.Add(1)
	time.Sleep(max(s.latency, time.Until(l.readsAt)))
	if rand.New(rand.NewPCG(s.seed, uint64(request))).Float64() < s.flaky {
		return nil, errFlaky
	}

	stored, each := make([]byte, size), l.chunkBytes/shrinkage
	for at := int64(0); at < size; at += each {
		if base := (position + at) / each * l.chunkBytes; !l.lost[base] {
			binary.BigEndian.PutUint64(stored[at:], l.mark(base))
		}
	}
	return stored, nil
}

func (s *testSource) Decode(_ string, dst, stored []byte, c chunkformat.Chunk, _ uint32) ([]byte, error) {
	if s.onDecode != nil {
		s.onDecode()
	}
	dst = dst[:c.Bytes]
	copy(dst, stored[:8])
	if binary.BigEndian.Uint64(stored) == 0 {
		return nil, errLost
	}

	s.decoded.Add(c.Bytes)
	time.Sleep(2 * time.Millisecond * time.Duration(c.Bytes) / chunkformat.ChunkBytes)
	copy(dst[len(dst)-8:], stored[:8])
	return dst, nil
}

func (*testSource) Failed(cause error) error {
	if errors.Is(cause, errLost) {
		return cause
	}
	time.Sleep(10 * time.Millisecond)
	return nil
}

func (s *testSource) Go(load func()) { s.jobs.Go(load) }

// newCache returns a cache that prefetches nothing.
func newCache(t *testing.T, limit int64) *Cache {
	return New(t.Context(), &testSource{}, limit, Window{})
}

// oneChunk returns a log of one chunk.
func oneChunk(bytes int64) *testLog { return &testLog{chunkBytes: bytes, chunks: 1} }

// mustLoad leases the first chunk of a log.
func mustLoad(t *testing.T, c *Cache, l *testLog, ifFull IfFull) *Chunk {
	t.Helper()
	chunk, err := c.Load(l.key(), 0, 0, ifFull)
	if err != nil {
		t.Fatal(err)
	}
	return chunk
}
