package forecast

import "math"

// log plays retention and compression for one replica. Its positions count the disk bytes from the present log start, as they will be
// once all is compressed. Retention moves the start from one end of a segment to another.
type log struct {
	policy   *Policy
	ratio    float64
	segments []Segment // Those that get no more records.
	shrink   float64   // The part of a plain segment that stays.

	end      float64 // Of the present records.
	excess   float64 // What compression has yet to take from them.
	growing  bool
	activeTo float64 // Where the active segment will end.
	stride   float64 // The size of each later one.
}

// newLog takes the replica's rate in arrived bytes.
func newLog(r *Replica, p *Policy, ratio, rate float64) log {
	l := log{policy: p, ratio: ratio, segments: r.Segments, shrink: 1, growing: rate > 0}
	var plain float64
	for _, s := range r.Segments {
		if !s.Compressed {
			plain += float64(s.DiskBytes)
		}
	}
	if plain > 0 {
		l.excess = min(float64(r.PendingBytes), plain) * (1 - ratio)
		l.shrink = 1 - l.excess/plain
	}
	for _, s := range r.Segments {
		l.end += l.size(s)
	}
	if !l.growing {
		return l
	}

	var active Segment
	active, l.segments = r.active(p)
	rest := min(float64(p.SegmentBytes-active.ArrivedBytes), rate*(p.SegmentAge-active.Open))
	l.activeTo = l.end + max(min(ratio*rest, float64(p.RollBytes-active.DiskBytes)), 0)
	l.stride = max(min(ratio*float64(p.SegmentBytes), ratio*rate*p.SegmentAge, float64(p.RollBytes)), 1)
	return l
}

func (l *log) size(s Segment) float64 {
	if s.Compressed {
		return float64(s.DiskBytes)
	}
	return l.shrink * float64(s.DiskBytes)
}

// boundaryBelow returns the last end of a segment, present or future, that is not beyond a position.
func (l *log) boundaryBelow(position float64) (end float64) {
	if l.growing && position >= l.activeTo {
		return l.activeTo + math.Floor((position-l.activeTo)/l.stride)*l.stride
	}
	for _, s := range l.segments {
		if end+l.size(s) > position {
			break
		}
		end += l.size(s)
	}
	return end
}

// play adds the log's size at each point to a projection. The log gets the part weight of the arrivals. It returns the point from which the
// present records are gone, or else stay for good.
func (l log) play(a *arrivals, weight float64, sum *projection) (settled int) {
	p := l.policy
	var start float64
	rest := l.segments
	for i, t := range &ahead {
		plain := (1 - l.ratio) * weight * a.plain[i]
		if l.excess > 0 && t < max(p.CompressAfter, firstStep) {
			plain += l.excess * (1 - t/max(p.CompressAfter, firstStep))
		}

		// Retention is taken to have looked one interval ago, which is when the log is largest.
		checked := t - p.CheckInterval
		byAge := p.RetentionAge >= 0 && checked >= 0
		end := l.end + l.ratio*weight*a.all[i]
		deletable := -1.0
		if byAge && checked >= p.RetentionAge {
			deletable = l.end + l.ratio*weight*a.expired[i]
		}
		if p.RetentionBytes >= 0 && checked >= 0 {
			counted := l.end + l.ratio*weight*a.checked[i]
			if p.Evicts { // Eviction loses no record, so it does not wait for final sizes.
				counted += plain
			}
			deletable = max(deletable, counted-float64(p.RetentionBytes))
		}

		for len(rest) > 0 && (start+l.size(rest[0]) <= deletable || (byAge && rest[0].Age+checked > p.RetentionAge)) {
			start += l.size(rest[0])
			rest = rest[1:]
			settled = max(settled, i)
		}
		if l.growing && deletable >= l.activeTo {
			if start < l.activeTo || settled == 0 {
				settled = i
			}
			start = l.boundaryBelow(deletable)
			rest = nil
		}

		stored := max(end-start, 0)
		var excess float64
		if p.LimitsBytes && i > 0 {
			// What would exceed the limit by more than its oldest and its active segment is compressed early.
			plain = min(plain, max(float64(p.RetentionBytes)+2*float64(p.RollBytes)-stored, 0))
			excess = max(l.boundaryBelow(end-float64(p.RetentionBytes))-start, 0)
		}
		sum.bytes[i] += stored + plain
		sum.freeable[i] += plain + excess
	}

	if l.growing && start < l.activeTo {
		return points - 1
	}
	return settled
}
