package replication

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"millrace/internal/hotpath"
	"millrace/netio/peer"
	"millrace/node/replica"
)

const ample = 1 << 30

// compressing returns a pair in the given racks. Each broker has so much memory for compression, and 0 stands for no setting.
func compressing(t *testing.T, racks [2]string, memory [2]int64) *pair {
	p := newPairIn(t, 1, racks)
	p.adjust = func(o *Options) {
		o.CompressionBytes = memory[o.Session.NodeID]
		o.Config.CompressReplication = o.CompressionBytes > 0
	}
	return p
}

func text(size int) []byte { return bytes.Repeat([]byte("some text "), size/10) }

// sentAll waits until the leader has counted the frames of so many bytes of records, and returns its counters.
func sentAll(t *testing.T, leader *testBroker, records int) *CompressionMetrics {
	eventually(t, "the frames are counted", func() bool { return leader.replicator.Metrics.SentBytes.Load() >= int64(records) })
	return &leader.replicator.Metrics.Compression
}

func TestLinkIsCompressedOnlyBetweenRacksAndIfBothCan(t *testing.T) {
	const size = 100_000
	f := func(what string, racks [2]string, memory [2]int64, crosses, shrinks bool) {
		t.Helper()
		p := compressing(t, racks, memory)
		leader := p.start(t, 0)
		must(0, leader.produce(text(size), false)) // It is read from the segment, and the next from the cache.
		follower := p.start(t, 1)
		must(0, leader.produce(text(size), true))
		p.awaitEqual(t, 2)

		m := sentAll(t, leader, 2*size)
		before, after := m.CrossRackBytes.Load(), m.CrossRackWireBytes.Load()
		rested := m.SkippedBytes[replica.SkipNoCPU].Load() // A busy host may make the link rest after its first frame.
		if crosses != (before > 2*size) || shrinks != (after-rested < before/10) {
			t.Errorf("%s: %d bytes between racks took %d", what, before, after)
		}

		for id, b := range []*testBroker{leader, follower} {
			m := &b.replicator.Metrics.Compression
			if refused := m.Refusals.Load() > 0; refused != (memory[id] == 1) || (shrinks && m.MemoryBytes.Load() == 0) {
				t.Errorf("%s: node %d uses %d bytes, refused: %v", what, id, m.MemoryBytes.Load(), refused)
			}
		}
		for id, b := range []*testBroker{leader, follower} {
			b.replicator.Close()
			if used := b.replicator.Metrics.Compression.MemoryBytes.Load(); used != 0 {
				t.Errorf("%s: node %d keeps %d bytes", what, id, used)
			}
		}
	}
	two := [2]string{"a", "b"}
	f("two racks", two, [2]int64{peer.CompressorBytes, peer.DecompressorBytes}, true, true)
	f("one rack", [2]string{"a", "a"}, [2]int64{ample, ample}, false, false)
	f("a follower without a rack", [2]string{"a", ""}, [2]int64{ample, ample}, false, false)
	f("a leader without the setting", two, [2]int64{0, ample}, true, false)
	f("a follower without the setting", two, [2]int64{ample, 0}, true, false)
	f("a leader without memory", two, [2]int64{1, ample}, true, false)
	f("a follower without memory", two, [2]int64{ample, 1}, true, false)
}

func TestRandomAndHugeAppendsPassACompressedLinkAsTheyAre(t *testing.T) {
	const size, appends, huge = 300_000, 20, compressedSlack + 1000
	p := compressing(t, [2]string{"a", "b"}, [2]int64{ample, ample})
	leader, _ := p.start(t, 0), p.start(t, 1)
	for range appends {
		random := make([]byte, size)
		rand.Read(random)
		must(0, leader.produce(random, true))
	}
	must(0, leader.produce(text(huge), true))
	p.awaitEqual(t, appends+1)

	skipped := &sentAll(t, leader, appends*size+huge).SkippedBytes
	// A busy host may make the link rest instead.
	if bytes := skipped[replica.SkipNoGain].Load() + skipped[replica.SkipNoCPU].Load(); bytes < appends*size*2/3 {
		t.Errorf("only %d random bytes were skipped", bytes)
	}
	if bytes := skipped[replica.SkipTooLarge].Load(); bytes < huge {
		t.Errorf("%d bytes were too large", bytes)
	}
}

// flipOnce changes a bit in the first occurrence of a text that is written to it.
type flipOnce struct {
	io.Writer
	text    []byte
	flipped *atomic.Bool
}

func (f flipOnce) Write(b []byte) (int, error) {
	if at := bytes.Index(b, f.text); at >= 0 && !f.flipped.Swap(true) {
		b = bytes.Clone(b)
		b[at] ^= 1
	}
	return f.Writer.Write(b)
}

func TestN183WrongBitDoesNotStayInTheHistoryOfALink(t *testing.T) {
	random := make([]byte, 2000) // It is sent as it is at first, and then as a reference to the history.
	rand.Read(random)
	var flipped atomic.Bool
	var links atomic.Int32

	p := compressing(t, [2]string{"a", "b"}, [2]int64{ample, ample})
	address := relay(t, p.brokers[0].address, func(near, far net.Conn) {
		links.Add(1)
		io.Copy(flipOnce{Writer: near, text: random[1000:1016], flipped: &flipped}, far)
	})
	p.address = func(int32) string { return address }
	leader, follower := p.start(t, 0), p.start(t, 1)
	must(0, leader.produce(slices.Concat(random, make([]byte, 20_000)), true))
	p.awaitEqual(t, 1)

	// One copy is refused, and the next is intact.
	if copies := follower.replicator.Metrics.ReceivedBytes.Load() / 22_000; !flipped.Load() || copies > 2 {
		t.Errorf("the append was received %d times over %d links; a bit was flipped: %v", copies, links.Load(), flipped.Load())
	}
}

func TestCompressedReplicationDoesNotAllocate(t *testing.T) {
	p := compressing(t, [2]string{"a", "b"}, [2]int64{ample, ample})
	leader, _ := p.start(t, 0), p.start(t, 1)
	value := text(2000)
	if allocs := testing.AllocsPerRun(499, func() { must(0, leader.produce(value, true)) }); allocs > 0 && !raceEnabled {
		t.Errorf("%v allocations per append", allocs)
	}
	p.awaitEqual(t, 500)
}

func TestLeaderNarrowsTheWindowWhenItStopsCompressing(t *testing.T) {
	s := &sender{feed: &feed{r: &Replicator{o: Options{Thresholds: hotpath.Defaults()}, began: time.Now()}}}
	s.compression.expansion = 8
	if window := s.withoutCompression(32 << 20); window != 32<<20 {
		t.Errorf("while it compresses, the window has %d bytes", window)
	}
	s.compression.rule.Observe(0, replica.SentFrame{Bytes: 1000, WireBytes: 1000, Compressed: true})
	if window := s.withoutCompression(32 << 20); window != 4<<20 {
		t.Errorf("in a pause, the window has %d bytes", window)
	}
}
