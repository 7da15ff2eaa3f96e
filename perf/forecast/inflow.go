package forecast

import (
	"math"
	"slices"
)

// inflow is the arrived bytes that a set is expected to get.
type inflow struct {
	rate  float64      // The usual one, in bytes a second.
	daily *[25]float64 // The running total of a usual day at each hour from now. nil stands for an even rate.
	reach float64      // How far ahead the rate holds.

	surge, surgeFor float64 // A further rate, and how long it lasts.

	burst float64 // The mean rate of a finished burst that is left out. It may yet turn out to be a daily one.
}

// within returns the bytes of the next so many seconds.
func (f *inflow) within(seconds float64) float64 {
	if seconds <= 0 {
		return 0
	}
	surge := f.surge * min(seconds, f.surgeFor)
	if f.daily == nil {
		return f.rate*seconds + surge
	}

	hours := seconds / hour
	whole := int(hours)
	from, to := f.daily[whole%24], f.daily[whole%24+1]
	return float64(whole/24)*f.daily[24] + from + (hours-float64(whole))*(to-from) + surge
}

// expectedInflow needs a history of historyMin. refused says that the disk takes no records, so that a pause is not the load's end.
func expectedInflow(h history, s *ReplicaSet, refused bool) inflow {
	span := h.span()
	f := inflow{rate: h.writtenIn(span) / span, reach: reachFactor * span}

	// busiest is the most that two hours have brought at about this time yesterday. A burst of one hour lies within two samples.
	var busiest float64
	if span >= day {
		f.reach = math.Inf(1)
		f.repeat(h.lastDay())
		for age := 20*hour + math.Mod(h.last().at, hour); age < historyMax-hour; age += hour {
			busiest = max(busiest, h.writtenIn(age+2*hour)-h.writtenIn(age))
		}
	} else if hours, known := s.loggedDay(); known {
		// A node may have restarted in the busiest hour, so the logs know the usual day better than the history does.
		f.repeat(hours)
		busiest = 2 * slices.Max(hours[:])
	} else if since, finished := h.rateSinceBurst(); finished && !refused && since < f.rate {
		f.burst = f.rate - since
		f.rate = since
	}

	if h.writtenIn(hour) > 1.25*busiest {
		f.findSurge(h)
	}
	return f
}

// rateSinceBurst reports whether the history is that of one finished burst, and returns the rate since. Of the time in which the last three
// quarters of all bytes were written, the later half then has hardly any. That is never so for bursts that recur at even intervals.
func (h history) rateSinceBurst() (rate float64, finished bool) {
	all := h.writtenIn(h.span())
	if all == 0 {
		return 0, false
	}

	began := h[0]
	for _, s := range h {
		if s.written-h[0].written <= all/4 {
			began = s
		}
	}
	half := (h.last().at - began.at) / 2
	since := h.writtenIn(half)
	return since / half, since < all/10
}

// hourly holds the bytes of each hour of the last day, oldest first.
type hourly [24]float64

func (h history) lastDay() (hours hourly) {
	before := h.writtenIn(day)
	for i := range hours {
		after := h.writtenIn(day - float64(i+1)*hour)
		hours[i] = before - after
		before = after
	}
	return hours
}

func (f *inflow) repeat(hours hourly) {
	f.daily = new([25]float64)
	for i, bytes := range hours {
		f.daily[i+1] = f.daily[i] + bytes
	}
	f.rate = f.daily[24] / day
}

// findSurge looks for the moment from which the rate differs most clearly from the usual one.
func (f *inflow) findSurge(h history) {
	now := h.last()
	var best, rate, lasted float64
	for _, s := range h {
		age := now.at - s.at
		excess := now.written - s.written - f.rate*age
		if age >= historyMin && excess > 0 && excess*excess/age > best {
			best = excess * excess / age
			rate = (now.written - s.written) / age
			lasted = age
		}
	}

	ended := h.writtenIn(lasted/4) < rate*lasted/8 // Its last quarter has less than half the rate.
	if rate > 1.1*f.rate && !ended {
		f.surge = rate - f.rate
		f.surgeFor = reachFactor * lasted
	}
}

// loggedDay returns the last day by the ages of the segments, if most logs go back that far. A compacted log has lost some of what
// arrived.
func (s *ReplicaSet) loggedDay() (hours hourly, known bool) {
	var covered, all int64
	for i := range s.Replicas {
		r := &s.Replicas[i]
		all += r.ArrivedBytes
		if len(r.Segments) > 0 && max(r.Segments[0].Age, r.Segments[0].Open) >= day {
			covered += r.ArrivedBytes
		}
		hours.addSegments(r.Segments)
	}
	return hours, !s.Policy.Compact && covered > all/2
}

// addSegments takes the records of each segment to have arrived evenly since its first append, or since the segment before if it is a
// later copy.
func (hours *hourly) addSegments(segments []Segment) {
	for i, s := range segments {
		to := max(s.Age, 0)
		if s.ArrivedBytes == 0 || to >= day {
			continue
		}
		from := s.Open
		if from < to && i > 0 {
			from = segments[i-1].Age
		}
		from = max(from, to+1)

		for age := math.Floor(to/hour) * hour; age < min(from, day); age += hour {
			overlap := min(from, age+hour) - max(to, age)
			hours[23-int(age/hour)] += float64(s.ArrivedBytes) * overlap / (from - to)
		}
	}
}
