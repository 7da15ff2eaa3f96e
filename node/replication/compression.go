package replication

import (
	"sync/atomic"
	"time"

	"millrace/netio/peer"
	"millrace/node/replica"
)

// A follower offers to take compressed frames from a leader in another rack, and the leader then decides frame by frame
// (replica.Compression). Both need the setting, and room in their budgets. Pulls are never compressed.
const (
	// compressedBytesMin spares keepalives and single watermarks, which would only grow.
	compressedBytesMin = 64
	// compressedSlack is by how much a compressed frame may exceed the link's window. The follower expands no larger one, so a frame
	// with a huge append goes uncompressed, and takes memory only as its bytes arrive.
	compressedSlack = frameKeptMax
	// reserveRetry is how long a link waits to ask a full budget again.
	reserveRetry = time.Second
)

// CompressionMetrics holds the counters of the links to other racks.
type CompressionMetrics struct {
	// CrossRackBytes is the size of the frames that were sent to other racks, and CrossRackWireBytes their size after compression.
	CrossRackBytes, CrossRackWireBytes atomic.Int64
	// SkippedBytes is the size of the frames that went uncompressed although both nodes have the setting, by reason.
	SkippedBytes [replica.Skips]atomic.Int64
	// MemoryBytes is the used part of Options.CompressionBytes, and Refusals counts how often a link found no room in it.
	MemoryBytes, Refusals atomic.Int64
}

// reservation is the part of Options.CompressionBytes that one end of a link holds.
type reservation struct {
	bytes   int64
	retryAt time.Duration
}

// take reports whether the reservation is held, after trying to get it.
func (v *reservation) take(r *Replicator, bytes int64) bool {
	if v.bytes > 0 {
		return true
	}
	now := r.now()
	if now < v.retryAt {
		return false
	}

	m := &r.Metrics.Compression
	for used := m.MemoryBytes.Load(); used+bytes <= r.o.CompressionBytes; used = m.MemoryBytes.Load() {
		if m.MemoryBytes.CompareAndSwap(used, used+bytes) {
			v.bytes = bytes
			return true
		}
	}
	m.Refusals.Add(1)
	v.retryAt = now + reserveRetry
	return false
}

func (v *reservation) release(r *Replicator) {
	r.Metrics.Compression.MemoryBytes.Add(-v.bytes)
	v.bytes = 0
}

// inOtherRack reports whether this broker and another both have a rack, and not the same.
func (r *Replicator) inOtherRack(nodeID int32) bool {
	image := r.image.Load()
	own := image.Broker(r.o.Session.NodeID)
	if own == nil || own.Rack == "" {
		return false
	}
	other := image.Broker(nodeID)
	return other != nil && other.Rack != "" && other.Rack != own.Rack
}

// offerCompression queues the link's offer, unless it is made already or cannot be made yet. The leader's rack may be learned, and
// memory may be freed, after the link has opened.
func (w *linkWindow) offerCompression() {
	f := w.fetcher
	if !f.r.o.Config.CompressReplication || w.decompressor.bytes > 0 || !f.r.inOtherRack(f.leader) {
		return
	}
	if w.decompressor.take(f.r, peer.DecompressorBytes) {
		w.acceptCompressed()
		f.queue(new(compressionOffer()))
	}
}

// acceptCompressed lets the frames of a link that has made its offer expand as far as its widest grant allows. A lower grant does not
// count, since frames of the higher one may be under way.
func (w *linkWindow) acceptCompressed() {
	w.widest = max(w.widest, w.granted)
	if w.decompressor.bytes > 0 {
		w.conn.AcceptCompressed(w.widest + compressedSlack)
	}
}

// linkCompression is the leader's side of a link's compression. It belongs to the sender.
type linkCompression struct {
	rule       replica.Compression
	compressor reservation
	late       bool    // see replica.SentFrame
	expansion  float64 // of the last large frame, which the follower's grant presumes
}

// send sends the frame in s.parts, compressed if that is agreed and worth it.
func (s *sender) send() error {
	size := int(peer.Size(s.parts))
	wire := size
	var err error
	if s.compresses.Load() {
		wire, err = s.sendAgreed(size)
	} else {
		err = s.conn.SendParts(s.parts)
	}

	if err == nil && s.r.inOtherRack(s.conn.Remote().NodeID) {
		s.r.Metrics.Compression.CrossRackBytes.Add(int64(size))
		s.r.Metrics.Compression.CrossRackWireBytes.Add(int64(wire))
	}
	return err
}

// sendAgreed sends a frame on a link that may compress, and returns its size on the wire.
func (s *sender) sendAgreed(size int) (wire int, err error) {
	c := &s.compression
	frame := replica.SentFrame{Bytes: size, WireBytes: size, Late: c.late}
	c.late = false

	if size < compressedBytesMin {
		err = s.conn.SendParts(s.parts)
	} else if skip := s.skip(size); skip != replica.NoSkip {
		s.r.Metrics.Compression.SkippedBytes[skip].Add(int64(size))
		err = s.conn.SendParts(s.parts)
	} else {
		var sent peer.Compressed
		sent, err = s.conn.SendCompressed(s.parts) //path: replicate: compressed
		frame.Compressed = true
		frame.WireBytes = sent.WireBytes
		frame.Took = sent.Took
	}
	if err != nil {
		return 0, err
	}

	c.rule.Observe(s.r.now(), frame)
	if s.r.measurable(size) {
		c.expansion = expansionOf(size, frame.WireBytes)
	}
	return frame.WireBytes, nil
}

// skip returns why a frame goes uncompressed. It reserves the memory of the compressor when that is first needed.
func (s *sender) skip(size int) replica.Skip {
	if size > s.grant()+compressedSlack {
		return replica.SkipTooLarge
	}
	if !s.compression.compressor.take(s.r, peer.CompressorBytes) {
		return replica.SkipNoMemory
	}
	return s.compression.rule.Skip(s.r.now())
}

// noteLate notes whether a partition's in-sync follower has used a third of the time for which it may lag. That is longer than a
// sweep, which renews CaughtUp of an idle partition. The caller must hold the partition's lock.
func (s *sender) noteLate(p *partition) {
	f := p.leader.Follower(s.from.NodeID)
	lagMax := min(s.r.o.Config.StallMax(), s.r.o.Config.ReplicaLagMax)
	if f != nil && s.began-f.CaughtUp > lagMax/3 {
		s.compression.late = true
	}
}

// withoutCompression reduces a window that was granted for compressed frames, if the next frame will not be one. Otherwise that frame
// would take several times as long as the follower has meant it to.
func (s *sender) withoutCompression(window int) int {
	c := &s.compression
	if c.expansion > 1 && c.rule.Skip(s.r.now()) != replica.NoSkip {
		return int(float64(window) / c.expansion)
	}
	return window
}
