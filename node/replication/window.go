package replication

import (
	"time"

	"millrace/netio/peer"
	"millrace/node/replica"
)

// A partition gets one answer per round trip, so a distant follower needs answers above Thresholds.AnswerBytes. The follower measures
// each link, and grants its leader a window: the bytes that the link's partitions with a backlog may get together in one round.
// It measures the bytes on the wire, and grants as many decoded bytes as they have lately carried.
const (
	// A window takes so many round trips to send. More would leave the link idle for less of the time, but the other partitions of
	// the link wait behind it, and on the live lane their producers do too.
	liveRoundTrips    = 2
	backlogRoundTrips = 4

	// wideFramesMax is how many frames of a link may be in memory if they have the size of its window.
	wideFramesMax = framesMax / 2
	// roundTripLife is how long the kernel's figure of a link's round trip is used.
	roundTripLife = time.Second
)

// linkWindow is the follower's side of a window. It belongs to the goroutine that receives from the link.
type linkWindow struct {
	fetcher   *fetcher
	conn      *peer.Conn
	measured  replica.Window // in bytes on the wire
	expansion float64        // of the last measured frame; see expansionOf
	granted   int            // what the leader was last told
	counted   bool           // in Replicator.wideLinks

	decompressor reservation // held once the link has offered compression
	widest       int         // the largest grant so far

	// gaveWay is how long the link has waited for the disk since the last measurement. It counts as time of the link, or a frame
	// that has arrived meanwhile would widen the window of a replica that already outruns its disk.
	gaveWay time.Duration

	roundTrip      time.Duration
	roundTripUntil time.Duration
}

// observe notes a frame whose first bytes came at began and whose last have just come, and queues a new grant if that is due.
func (w *linkWindow) observe(bytes, wireBytes int, began time.Duration) {
	r := w.fetcher.r
	now := r.now()
	usual := r.o.Thresholds.AnswerBytes
	if r.measurable(bytes) {
		w.measured.Observe(now, wireBytes, now-began+w.gaveWay, w.aim(now))
		w.expansion = expansionOf(bytes, wireBytes)
		w.gaveWay = 0
	}

	wanted := int(min(float64(w.measured.Bytes(now))*w.expansion, replica.WindowMax))
	if wanted > 0 { // An idle link takes no share of the memory.
		wanted = max(wanted, r.o.Config.ReplicaFetchBytes)
	}
	// The links that want more than the usual size get equal shares of the memory.
	w.count(wanted > usual)

	share := r.windowMax() / int(max(r.wideLinks.Load(), 1))
	grant := max(min(wanted, share), usual)
	if grant != w.granted {
		w.granted = grant
		w.acceptCompressed()
		w.fetcher.queue(new(grantOf(grant)))
	}
}

// expansionOf returns the factor by which compression widens a window. It is capped, since the next frame may not shrink at all, and must
// not hold up the link's other partitions until they leave the ISR.
func expansionOf(bytes, wireBytes int) float64 {
	const expansionMax = 4
	return min(float64(bytes)/float64(wireBytes), expansionMax)
}

// measurable reports whether a frame is large enough to say something about a rate.
func (r *Replicator) measurable(frameBytes int) bool {
	return frameBytes >= r.o.Thresholds.AnswerBytes/2
}

// close gives up the link's shares of the memory.
func (w *linkWindow) close() {
	w.count(false)
	w.decompressor.release(w.fetcher.r)
}

// aim returns how long a window should take to send.
func (w *linkWindow) aim(now time.Duration) time.Duration {
	if now >= w.roundTripUntil {
		w.roundTrip = w.conn.RoundTrip()
		w.roundTripUntil = now + roundTripLife
	}
	if w.fetcher.lane == liveLane {
		return liveRoundTrips * w.roundTrip
	}
	return backlogRoundTrips * w.roundTrip
}

// count sets whether the link shares Options.WindowBytes.
func (w *linkWindow) count(wide bool) {
	links := &w.fetcher.r.wideLinks
	switch {
	case wide && !w.counted:
		links.Add(1)
	case !wide && w.counted:
		links.Add(-1)
	}
	w.counted = wide
}

// isWide reports whether a frame owes its size to the window. A frame is full at the usual size, and its last answer may add as much.
func (w *linkWindow) isWide(frameBytes int) bool {
	usual := w.fetcher.r.o.Thresholds.AnswerBytes
	return w.granted > usual && frameBytes > 2*usual && frameBytes <= w.granted+2*usual
}

// windowMax returns the window of a link that shares the memory with no other.
func (r *Replicator) windowMax() int { return r.o.WindowBytes / wideFramesMax }

// grant returns the follower's window, as far as this broker's memory allows.
func (s *sender) grant() int { return int(min(s.granted.Load(), int64(s.r.windowMax()))) }

// shareWindow sets the size of the answers to a new batch of pulls. Partitions with a backlog get equal parts of the window, so
// that a round takes no longer if there are more of them. A slow disk lowers it, since the link is silent while an answer is read.
func (s *sender) shareWindow() {
	usual := s.r.o.Thresholds.AnswerBytes
	s.answerBytes = usual
	window := s.withoutCompression(s.grant())
	if window <= usual {
		return
	}

	backlogs := 0
	for _, at := range s.batch {
		at.p.mu.Lock()
		if at.unanswered && at.p.shard().Reader().Behind(at.pull.Next) > int64(usual) {
			backlogs++
		}
		at.p.mu.Unlock()
	}

	window = min(window, s.readable.Bytes(s.r.now()))
	s.answerBytes = max(window/max(backlogs, 1), usual)
}

// observeReads notes how long the records of the current frame have taken to read.
func (s *sender) observeReads(began time.Duration) {
	if s.r.measurable(s.size) {
		now := s.r.now()
		s.readable.Observe(now, s.size, now-began, replica.AnswerTimeMax)
	}
}

// RoundTrip returns the round trip to the most distant follower, without any queue.
func (r *Replicator) RoundTrip() time.Duration { return time.Duration(r.roundTrip.Load()) }

func (r *Replicator) measureRoundTrip() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var longest time.Duration
	for f := range r.feeds {
		longest = max(longest, f.conn.RoundTrip())
	}
	r.roundTrip.Store(int64(longest))
}
