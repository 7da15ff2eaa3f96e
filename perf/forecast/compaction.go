package forecast

import "math"

// A compacted log rises and falls, so its trend says little. What counts is its floor: the size to which a compaction brings it. The
// floor's rise for each byte written is the part of the records that have new keys.

// floorNoise is the relative rise of the floor that does not count as growth.
const floorNoise = 0.05

// floor is the size of a log's sealed segments after a compaction.
type floor struct {
	at             float64
	written, bytes int64
}

// compaction follows the floors of one replica.
type compaction struct {
	arrivedBytes, diskBytes, written int64 // At the last sample.

	latest     floor // Of the last fall, or the size at the first sample.
	fallen     bool  // The log has shrunk at least once.
	unfinished bool  // The compaction that has set latest may go on.
	keepsAll   bool  // A compaction is long overdue, so it finds nothing to remove.

	// These are floors of finished compactions. first is at least half a day older than last, once there is such a history.
	first, middle, last floor

	period    float64 // Between the last two of them.
	peakBytes int64   // The disk bytes before the last fall.
}

func floorOf(now float64, r *Replica, p *Policy) floor {
	f := floor{now, r.Written, r.ArrivedBytes}
	active, sealed := r.active(p)
	if len(sealed) == 0 && len(r.Segments) > 1 { // What a compaction has left may be small enough to pass for a part of the active segment.
		active.ArrivedBytes -= r.Segments[0].ArrivedBytes
	}
	f.bytes -= active.ArrivedBytes
	return f
}

func newCompaction(now float64, r *Replica, p *Policy) *compaction {
	return &compaction{arrivedBytes: r.ArrivedBytes, diskBytes: r.DiskBytes, written: r.Written, latest: floorOf(now, r, p)}
}

func (c *compaction) observe(now float64, r *Replica, p *Policy) {
	removed := c.arrivedBytes + (r.Written - c.written) - r.ArrivedBytes
	dirty := float64(r.Written - c.latest.written)
	switch {
	case removed > r.ArrivedBytes/100: // The figures of a busy log are not read at one instant.
		if !c.unfinished {
			c.peakBytes = c.diskBytes
		}
		c.latest = floorOf(now, r, p)
		c.fallen = true
		c.unfinished = true
		c.keepsAll = false
	case c.unfinished && dirty >= float64(c.latest.bytes)/10:
		c.unfinished = false
		c.finish()
	case dirty > 2*(float64(c.latest.bytes)*(p.swell()-1)+float64(p.SegmentBytes)):
		c.keepsAll = true
	}

	c.arrivedBytes = r.ArrivedBytes
	c.diskBytes = r.DiskBytes
	c.written = r.Written
}

func (c *compaction) finish() {
	if c.last == (floor{}) {
		c.first, c.middle = c.latest, c.latest
	} else {
		c.period = c.latest.at - c.last.at
	}
	c.last = c.latest
	if c.last.at-c.middle.at >= day/2 {
		c.first, c.middle = c.middle, c.last
	}
}

// survival returns the part of the written bytes that compaction keeps.
func (c *compaction) survival() (part float64, known bool) {
	written, risen := float64(c.last.written-c.first.written), float64(c.last.bytes-c.first.bytes)
	switch {
	case c.keepsAll:
		return 1, true
	case written <= 0:
		return 0, false
	case risen <= floorNoise*float64(c.first.bytes):
		return 0, true
	}
	return min(risen/written, 1), true
}

// swell returns how many times its floor a log reaches before it is compacted.
func (p *Policy) swell() float64 { return 1 / max(1-p.DirtyRatio, 0.01) }

// compactions sums what was seen of a set's replicas. The first four fields are sums of weights.
type compactions struct {
	total, fallen, known, survival float64

	slowPeak  float64 // The peaks that the set's history may be too short to have.
	unseenFor float64 // The longest time without a fall.
	nextRoll  float64 // The time until the first segment is sealed, which a compaction may follow.
}

func (o *outlook) compactions(policy *Policy) compactions {
	sum := compactions{nextRoll: math.Inf(1)}
	ratePerWeight := (o.inflow.rate + o.inflow.surge) / o.track.weight()
	for i := range o.set.Replicas {
		r := &o.set.Replicas[i]
		track := o.track.replicas[r.ID]
		if track == nil || track.compaction == nil || track.weight == 0 {
			continue
		}

		c := track.compaction
		sum.total += track.weight
		if c.fallen {
			sum.fallen += track.weight
		}
		if part, ok := c.survival(); ok {
			sum.known += track.weight
			sum.survival += part * track.weight
		}
		if c.period > day/2 {
			sum.slowPeak += float64(c.peakBytes)
		}
		sum.unseenFor = max(sum.unseenFor, o.track.seen-c.latest.at)
		active, _ := r.active(policy)
		untilFull := float64(policy.SegmentBytes-active.ArrivedBytes) / (ratePerWeight * track.weight)
		sum.nextRoll = min(sum.nextRoll, untilFull, policy.SegmentAge-active.Open)
	}
	return sum
}

// compact bounds a projection by what compaction has been seen to do.
func (o *outlook) compact(policy *Policy, a *arrivals, p *projection) {
	seen := o.compactions(policy)
	unbounded := p.endless
	p.endless = false

	var growth float64 // For each byte that arrives.
	switch {
	case seen.known > seen.total/2:
		// One log peaks at its swell. Many are seldom at their peaks together.
		mean := (1 + policy.swell()) / 2
		swell := mean + (policy.swell()-mean)/math.Sqrt(float64(len(o.set.Replicas)))
		growth = min(seen.survival/seen.known*swell, 1)
		p.endless = unbounded && growth > 0
		if growth == 0 {
			p.settled = points - 1
			p.known = true
		}
	case seen.fallen > seen.total/2:
		p.known = false
	default:
		// A compaction may follow any roll. A rise that has lasted a day is trusted for as long again.
		trusted := seen.nextRoll
		if seen.unseenFor >= day {
			trusted = max(trusted, seen.unseenFor)
		}
		p.known = false
		p.reach = min(p.reach, pointAt(trusted))
		return
	}

	peak := max(float64(o.track.history.peak()), seen.slowPeak, p.bytes[0])
	for i := range p.bytes {
		p.bytes[i] = min(p.bytes[i], peak+growth*o.ratio*a.all[i])
	}
}
