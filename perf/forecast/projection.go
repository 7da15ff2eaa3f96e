package forecast

import "math"

// A projection has a value at each of points times: now, and then from firstStep on in steps that grow by stepRatio, up to ten years.
const (
	points    = 161
	firstStep = 5.0
	stepRatio = 1.12
)

type curve [points]float64

// ahead holds the time of each point.
var ahead = func() (times curve) {
	for i := 1; i < points; i++ {
		times[i] = firstStep * math.Pow(stepRatio, float64(i-1))
	}
	return times
}()

// pointAt returns the last point that is not later than a time.
func pointAt(seconds float64) int {
	if seconds < firstStep {
		return 0
	}
	return int(min(1+math.Log(seconds/firstStep)/math.Log(stepRatio), points-1))
}

func (c *curve) maxFrom(point int) (highest float64) {
	for _, value := range c[point:] {
		highest = max(highest, value)
	}
	return highest
}

// outlook is what is known of a set.
type outlook struct {
	set     *ReplicaSet
	track   *setTrack
	inflow  inflow
	ratio   float64 // The disk bytes that an arrived byte takes in the end.
	untried bool    // Nothing has been compressed yet, so the ratio is 1 for now.
	room    float64 // What it takes now, and what its disk has left.
}

// ratioBytesMin is the least that must be past compression for its ratio to be known.
const ratioBytesMin = 64 << 10

// newOutlook needs a history of historyMin. If compression is behind, nothing is expected of it.
func newOutlook(s *ReplicaSet, track *setTrack, disk *DiskState, compressionBehind bool) outlook {
	o := outlook{set: s, track: track, inflow: expectedInflow(track.history, s, disk.Full), ratio: 1}
	sizes := s.sizes()
	o.room = float64(sizes.DiskBytes + disk.RoomBytes)

	// Older records may have arrived with another codec, or with none, and then have shrunk several times more or less.
	window := day
	if o.inflow.daily == nil {
		window = track.history.span()
	}
	enough := max(ratioBytesMin, sizes.ArrivedBytes/1000)
	final := s.final(window)
	if final.ArrivedBytes < enough {
		final = s.final(math.Inf(1))
	}

	switch {
	case compressionBehind:
	case final.ArrivedBytes >= enough:
		o.ratio = min(float64(max(final.DiskBytes, 1))/float64(final.ArrivedBytes), 1)
	case sizes.PendingBytes > 0 && track.history.span() < 2*s.Policy.CompressAfter:
		// The first segments will soon show how well they compress.
		o.untried = true
		o.inflow.reach = min(o.inflow.reach, s.Policy.CompressAfter)
	}
	return o
}

// projection is the future of a set.
type projection struct {
	bytes    curve // On the disk.
	freeable curve // The part of that which waits for compression, or for a check of RetentionBytes.
	reach    int   // The last point that the history supports.
	settled  int   // The point from which the size depends on the inflow and no longer on the present records.
	known    bool  // The history supports the points from settled on.
	endless  bool  // Nothing bounds it.

	young float64 // The most arrived bytes that it has taken to be too young for compression, once it has settled.
}

// level returns the size at which the records of the set level off.
func (p *projection) level() float64 { return p.bytes.maxFrom(p.settled) }

// overhead returns what a set takes at its peak beyond its level: preallocated space, and records that await compression for longer than
// the policy's age, as those of a slow log do until they fill a chunk. Both are as they have been seen.
func (o *outlook) overhead(p *projection) float64 {
	held := p.level() / o.ratio // A peak beyond all that the logs will hold was that of a load which is over.
	if o.inflow.rate+o.inflow.surge == 0 {
		return min(float64(o.set.sizes().PreallocatedBytes), held)
	}
	pending := min(float64(o.track.pending.bytes()), held)
	return (1-o.ratio)*max(pending-p.young, 0) + min(float64(o.track.preallocated.bytes()), held)
}

// supported returns the size at a point, which stays as it is beyond the reach.
func (p *projection) supported(point int) float64 { return p.bytes[p.within(point)] }

// squeezed is supported for a disk that is short of space, on which nothing that is freeable waits.
func (p *projection) squeezed(point int) float64 {
	return max(p.supported(point)-p.freeable[p.within(point)], 0)
}

func (p *projection) within(point int) int {
	if p.known {
		return point
	}
	return min(point, p.reach)
}

// arrivals holds the bytes that have arrived at each point.
type arrivals struct {
	all     curve
	checked curve // Those that retention has seen.
	expired curve // Those that were too old when it last looked.
	plain   curve // Those that are too young for compression.
}

func (o *outlook) arrivals(p *Policy, a *arrivals) {
	plainFor := max(p.CompressAfter, 0)
	if p.RetentionAge >= 0 {
		plainFor = min(plainFor, p.RetentionAge)
	}
	for i, t := range &ahead {
		a.all[i] = o.inflow.within(t)
		a.checked[i] = o.inflow.within(t - p.CheckInterval)
		a.expired[i] = o.inflow.within(t - p.CheckInterval - p.RetentionAge)
		a.plain[i] = a.all[i] - o.inflow.within(t-plainFor)
	}
}

// project plays the set's future under a policy.
func (o *outlook) project(policy *Policy, p *projection) {
	*p = projection{reach: pointAt(o.inflow.reach)}
	rate := o.inflow.rate + o.inflow.surge
	var a arrivals
	if rate > 0 {
		o.arrivals(policy, &a)
	}

	total := o.track.weight()
	heaviest := -1.0
	for i := range o.set.Replicas {
		r := &o.set.Replicas[i]
		var weight float64
		if track := o.track.replicas[r.ID]; track != nil && total > 0 {
			weight = track.weight / total
		} else if total == 0 {
			weight = 1 / float64(len(o.set.Replicas))
		}

		settled := newLog(r, policy, o.ratio, weight*rate).play(&a, weight, p)
		if weight > heaviest || (weight == heaviest && settled > p.settled) {
			heaviest = weight
			p.settled = settled
		}
	}

	for i := 1; i < points && policy.LimitsBytes; i++ { // The bytes beyond a limit never exceed those that stay spare.
		firm := p.bytes[i] - p.freeable[i]
		p.freeable[i] = min(p.freeable[i], max(o.room-firm, 0)/2)
		p.bytes[i] = firm + p.freeable[i]
	}

	p.young = a.plain.maxFrom(p.settled)
	limited := policy.RetentionAge >= 0 || policy.RetentionBytes >= 0
	surgeOutlasts := o.inflow.surge == 0 || o.inflow.surgeFor >= ahead[p.settled]
	p.endless = !limited && rate > 0
	p.known = !p.endless && p.settled <= p.reach && surgeOutlasts
	if policy.Compact && rate > 0 {
		o.compact(policy, &a, p)
	}
}
