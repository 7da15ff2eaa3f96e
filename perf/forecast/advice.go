package forecast

import (
	"cmp"
	"math"
	"slices"
)

// blame names the topics that fill a disk, and the retention with which they would fit.
func (plan *diskPlan) blame(d *Disk) {
	type suspect struct {
		outlook
		bytes float64
	}
	var suspects []suspect
	var p projection
	var total float64
	for _, o := range plan.outlooks {
		if o.set.Policy.Evicts {
			continue
		}
		o.project(&o.set.Policy, &p)
		bytes := p.bytes[0]
		if d.Trend != Full {
			at := pointAt(d.FullInSeconds) + 1
			bytes = (p.squeezed(at) - p.squeezed(0)) * d.FullInSeconds / ahead[at]
		}
		if bytes > 0 {
			suspects = append(suspects, suspect{o, bytes})
			total += bytes
		}
	}
	slices.SortStableFunc(suspects, func(a, b suspect) int { return cmp.Compare(b.bytes, a.bytes) })

	var fillers []outlook
	for i, s := range suspects[:min(len(suspects), fillersMax)] {
		if i == 0 || s.bytes >= total/10 {
			fillers = append(fillers, s.outlook)
			d.MayCompress = d.MayCompress || s.untried
			d.Fillers = append(d.Fillers, Filler{Topic: s.set.Topic, Bytes: int64(s.bytes)})
		}
	}

	room := plan.roomFor(fillers) - keepFree*float64(d.TotalBytes)
	d.FitSeconds = fittingRetention(fillers, room, keepFree/2*float64(d.TotalBytes))
	if d.FitSeconds == 0 {
		d.FitBytes = fittingBytes(fillers, room)
	}
	for i, o := range fillers {
		own := o.set.Policy
		if fit := own.keeping(d.FitSeconds); d.FitSeconds > 0 && fit != own {
			d.Fillers[i].Shorten = true
			if fit.SegmentAge < own.SegmentAge {
				d.Fillers[i].SegmentSeconds = fit.SegmentAge
			}
		} else if d.FitBytes > 0 {
			d.Fillers[i].Shorten = !own.Compact && (own.RetentionBytes < 0 || own.RetentionBytes > d.FitBytes)
		}
	}
}

// retentions are those that advice chooses from.
var retentions = []float64{
	365 * day, 180 * day, 90 * day, 60 * day, 30 * day, 21 * day, 14 * day, 10 * day, 7 * day, 6 * day, 5 * day, 4 * day, 3 * day, 2 * day,
	36 * hour, day, 18 * hour, 12 * hour, 8 * hour, 6 * hour, 4 * hour, 3 * hour, 2 * hour, hour,
	30 * minute, 20 * minute, 10 * minute, 5 * minute, 2 * minute, minute,
}

// keeping returns the policy with a retention of at most that age. Only whole segments are deleted, so they must be a small part of it.
// A compacted topic keeps its policy, since a retention would delete the only values of keys.
func (p Policy) keeping(age float64) Policy {
	if !p.Compact && (p.RetentionAge < 0 || p.RetentionAge > age) {
		p.RetentionAge = age
		p.SegmentAge = min(p.SegmentAge, age/4)
	}
	return p
}

// week is the point at which advice counts the sets that it does not change.
var week = pointAt(7 * day)

// roomFor returns the capacity that the other sets leave to the fillers.
func (plan *diskPlan) roomFor(fillers []outlook) float64 {
	var p projection
	room := plan.capacity - plan.firm[week]
	for _, o := range fillers {
		o.project(&o.set.Policy, &p)
		room += p.squeezed(week)
	}
	return room
}

// fittingRetention returns the longest retention with which the fillers level off within room at their present rate, and soon exceed it by
// no more than a margin. It returns 0 if there is none, or if their own would do, so that their age is not what fills the disk.
func fittingRetention(fillers []outlook, room, margin float64) float64 {
	var p projection
	fits := func(age float64) bool {
		var level, peak float64
		for _, o := range fillers {
			policy := o.set.Policy
			if age > 0 {
				policy = policy.keeping(age)
			}
			o.inflow.surgeFor = math.Inf(1)
			o.project(&policy, &p)
			if policy.Compact {
				level += p.supported(week)
				peak += p.supported(week)
			} else {
				level += p.level()
				peak += p.bytes.maxFrom(pointAt(max(2*policy.CheckInterval, 10*minute)))
			}
		}
		return level <= room && peak <= room+margin
	}

	if i := slices.IndexFunc(retentions, fits); i >= 0 && !fits(0) {
		return retentions[i]
	}
	return 0
}

const (
	mebibyte = 1 << 20
	// copiedBytesMax is what even a full disk can copy out of a segment, within its default reserve.
	copiedBytesMax = 8 * mebibyte
)

// fittingBytes returns a retention.bytes, in whole MiB, with which the fillers stay within room, or 0. It helps where a disk fills between
// two checks of the records' age.
func fittingBytes(fillers []outlook, room float64) int64 {
	var p projection
	var logs []log
	for _, o := range fillers {
		if o.set.Policy.Compact {
			o.project(&o.set.Policy, &p)
			room -= p.supported(week)
			continue
		}
		for i := range o.set.Replicas {
			logs = append(logs, newLog(&o.set.Replicas[i], &o.set.Policy, o.ratio, 0 /* rate */))
		}
	}
	if logs == nil {
		return 0
	}

	for limit := int64(room / float64(len(logs)) / mebibyte); limit > 0; limit = limit * 9 / 10 {
		var peak float64
		for i := range logs {
			peak += logs[i].peakUnder(float64(limit * mebibyte))
		}
		if peak <= room {
			return limit * mebibyte
		}
	}
	return 0
}

// peakUnder returns the most that a log takes once its retention.bytes is lowered to a limit. A large segment may stay until the limit has
// been written behind it.
func (l *log) peakUnder(limit float64) float64 {
	excess := max(limit/5, 2*mebibyte)
	var after float64
	for i := len(l.segments) - 1; i >= 0 && after < limit && limit > copiedBytesMax; i-- {
		size := l.size(l.segments[i])
		after += size
		excess = max(excess, size)
	}
	return limit + excess
}
