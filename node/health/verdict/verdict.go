// Package verdict decides whether a node's disk, links or clock are the odd ones out in its cluster. It is pure. Times are readings
// of one monotonic clock.
package verdict

import (
	"slices"
	"time"

	"millrace/node/replica"
)

// SampleEvery is the interval at which the rules expect to see a disk.
const SampleEvery = 500 * time.Millisecond

// peersMin is how many healthy peers show that a stall is this node's own. No partition can move with fewer.
const peersMin = 2

// Disk is the state of one data directory. Set Stall before use.
type Disk struct {
	Stall replica.Stall
	// Stalled means that one operation, or one slow operation after another, has taken longer than Stall while the disk was not busy.
	Stalled bool
	// Sick is Stalled, but lasts over the gaps between slow operations.
	Sick bool
	// Evacuated is set from a stall that the peers did not share until the end of the probation.
	Evacuated bool

	progress          progress
	hangs             bool // one operation has been pending for twice Stall, and the disk has done nothing else
	healthyFrom       time.Duration
	slowSince, slowAt time.Duration // the last run of slow operations
	suspectUntil      time.Duration
	appendedBytes     int64 // at the last call of NeedsProbe
}

// Observe takes a sample. A disk that is busy has long queues without being sick.
func (d *Disk) Observe(now time.Duration, s Sample) {
	if max(s.Read.Delay, s.Write.Delay) > d.Stall.Slow() {
		d.healthyFrom = now + d.Stall.Probation()
		d.suspectUntil = now + d.Stall.Slow() + 2*SampleEvery // The next operation needs that long to be seen as slow.
	}

	waited := d.progress.observe(now, s, d.Stall)
	slow := waited > d.Stall.Slow() && !s.Fast
	if slow {
		began := now - waited
		if began-d.slowAt > d.Stall.Slow() { // A new run of slow operations begins.
			d.slowSince = began
		}
		d.slowAt = now
	}

	d.Stalled = slow && now-d.slowSince > time.Duration(d.Stall)
	stillSick := d.Sick && now-d.slowAt < time.Duration(d.Stall) //rule: a disk stays sick between slow operations; off: false
	d.Sick = d.Stalled || stillSick
	d.hangs = d.Stalled && waited > 2*time.Duration(d.Stall)
	d.Evacuated = d.Evacuated && now-d.slowAt < d.Stall.Probation()
}

// Busy reports whether the disk works without a pause, and has not stalled lately.
func (d *Disk) Busy(now time.Duration) bool {
	return d.progress.busyAt > 0 && now-d.progress.busyAt <= d.Stall.Slow() && !d.Sick && !d.Evacuated
}

// Healthy reports whether the disk has not been slow lately.
func (d *Disk) Healthy(now time.Duration) bool { return now >= d.healthyFrom }

// Suspect reports whether the leaders on the disk may share a follower's stall, and so must not blame it. probing is the age of
// the probe that is pending, or 0.
func (d *Disk) Suspect(now, probing time.Duration) bool {
	slowLately := now < d.suspectUntil     //rule: a disk is suspect between slow operations; off: false
	probeIsLate := probing > SampleEvery/2 //rule: a pending probe makes a disk suspect; off: false
	return slowLately || probeIsLate
}

// NeedsProbe reports whether only a probe can show the state of the disk. An evacuated disk gets no appends, and neither does a
// leader's while its producers wait for a follower, which heldUp means. Call it once a sample, with the count of all bytes appended.
func (d *Disk) NeedsProbe(appendedBytes int64, heldUp bool) bool {
	idle := appendedBytes == d.appendedBytes //rule: a busy leader's disk is not probed; off: true
	d.appendedBytes = appendedBytes

	if d.Evacuated { //rule: an evacuated disk is probed; off: false
		return true
	}
	return idle && heldUp //rule: an idle leader's disk is probed; off: false
}

// Compare evacuates a stalled disk if enough peers are healthy, and then returns those. Peers that are slow but busy are
// better only than a disk that hangs.
func (d *Disk) Compare(peers []Peer) (healthy []int32) {
	for _, p := range peers {
		if p.DisksHealthy || //rule: a stall that all share moves nothing; off: true
			(d.hangs && p.DisksWork) { //rule: busy peers replace only a disk that hangs; off: p.DisksWork
			healthy = append(healthy, p.NodeID)
		}
	}

	if !d.Stalled || len(healthy) < peersMin {
		return nil
	}
	d.Evacuated = true //rule: a stalled directory is evacuated; off: { return nil }
	return healthy
}

// Peer is what another node has just answered.
type Peer struct {
	NodeID       int32
	DisksHealthy bool
	Reaches      []int32 // the nodes to which its link is fast
	DisksWork    bool    // each disk is healthy or busy
}

// BetterConnected returns the healthy peers that this node does not reach quickly, although they so reach each other.
func BetterConnected(reaches []int32, peers []Peer) (better []int32) {
	far := slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool { return !p.DisksHealthy || slices.Contains(reaches, p.NodeID) })
	for _, p := range far {
		if slices.ContainsFunc(far, func(other Peer) bool { return slices.Contains(p.Reaches, other.NodeID) }) {
			better = append(better, p.NodeID)
		}
	}
	if len(better) < peersMin {
		return nil
	}
	return better
}

// SkewMax is the clock offset from which a node is reported. Producers' timestamps are refused only from an hour, by default.
const SkewMax = 10 * time.Second

// Skew returns how far this node's clock is ahead of most of its peers', or 0 if it agrees with half of them.
func Skew(ahead []time.Duration) time.Duration {
	skewed := slices.DeleteFunc(slices.Clone(ahead), func(d time.Duration) bool { return d.Abs() < SkewMax })
	if 2*len(skewed) <= len(ahead) {
		return 0
	}
	slices.Sort(skewed)
	return skewed[len(skewed)/2]
}
