package progress

import (
	"slices"
	"sort"

	"millrace/engine/model"
)

// Question asks a leader about a partition.
type Question struct {
	ID     model.ShardID
	Write  float64 // In records a second.
	Probes []Probe
}

// Probe asks about the records from a consumer's bookmark on.
type Probe struct {
	Offset   int64
	Inspect  bool    // Whether Finding.Next and Readable are wanted.
	Forecast bool    // Whether Finding.Expiry is wanted.
	Read     float64 // In records a second.
}

// Answer is a leader's answer to a Question. It is zero if the leader has given none.
type Answer struct {
	Known              bool
	Start, Stable, End int64 // The log start offset, the last stable offset and the high watermark.
	// The last fetch that was refused because its records had been deleted was at MissedFrom, and the log then began at MissedTo.
	MissedFrom, MissedTo int64
	// Limit is the highest offset that a consumer can rightly have, if that is above End.
	Limit int64
	// DeletedTo is the log start that a client's request has last set, if this leader knows of one.
	DeletedTo int64

	// These are running totals. The last fetch that got records was at ServedFrom.
	FailedReads, ServedBytes, ServedFrom int64
	RecordBytes                          float64 // The average size of a record, if there are probes.

	Findings []Finding // One for each probe.
}

// Finding is the answer to a Probe.
type Finding struct {
	Next     int64 // No record from the probe's offset up to here is unread.
	Readable bool  // A later one is.
	Age      float64
	Expiry   float64
}

// partition is the history of one log, which all its groups share.
type partition struct {
	Question
	Answer
	topic    string
	round    uint32 // The last in which a group had a bookmark in it.
	arrivals []arrival
	// The arrivals begin at firstEnd, which was the high watermark at firstSeen.
	firstEnd            int64
	firstSeen, lastSeen float64

	served   float64 // About how many records were sent to consumers since the last answer.
	failedAt float64 // When a read last failed.

	// These serve the groups that have no offset here.
	probesToStart int32   // This round's probes up to the one at the log start, or 0 without that.
	startExpiry   float64 // The time until retention deletes the first record, or Never.
}

// arrival says that the records from the previous arrival's end up to end came between two times.
type arrival struct {
	end      int64
	from, to float64
}

// arrivalsMax limits a partition's arrivals. Beyond it two neighbours are merged, so that the error stays a small part of any age.
const arrivalsMax = 24

func (p *partition) update(a *Answer, now float64) {
	end := p.End
	if !a.Known || len(a.Findings) != len(p.Probes) {
		p.Known, p.Findings = false, nil
		return
	}

	p.served = 0
	if p.Known && a.RecordBytes > 0 {
		p.served = float64(max(a.ServedBytes-p.ServedBytes, 0)) / a.RecordBytes
	}
	if p.Known && a.FailedReads > p.FailedReads {
		p.failedAt = now
	}
	p.Answer = *a
	p.startExpiry = Never
	if p.probesToStart > 0 {
		p.startExpiry = a.Findings[p.probesToStart-1].Expiry
	}

	switch {
	case p.firstSeen == 0 || a.End < p.firstEnd:
		p.arrivals, p.firstEnd, p.firstSeen = nil, a.End, now
	case a.End < end: // A new leader's high watermark may be lower.
		p.arrivals = slices.DeleteFunc(p.arrivals, func(r arrival) bool { return r.end > a.End })
	case a.End > end:
		if len(p.arrivals) == arrivalsMax {
			p.mergeArrivals(now)
		} else if len(p.arrivals) == cap(p.arrivals) {
			p.arrivals = append(make([]arrival, 0, len(p.arrivals)+arrivalsMax/4), p.arrivals...)
		}
		p.arrivals = append(p.arrivals, arrival{a.End, p.lastSeen, now})
	}
	p.lastSeen = now
}

// failsReads reports whether the leader has lately met damage or a failing disk when it read for a consumer.
func (p *partition) failsReads(now float64) bool { return now-p.failedAt <= briskPatience }

// mergeArrivals merges the two neighbours whose span is the smallest for their age.
func (p *partition) mergeArrivals(now float64) {
	best, least := 0, Never
	for i := range len(p.arrivals) - 1 {
		from, to := p.arrivals[i].from, p.arrivals[i+1].to
		if cost := (to - from) / (now - to); cost < least {
			best, least = i, cost
		}
	}
	p.arrivals[best+1].from = p.arrivals[best].from
	p.arrivals = slices.Delete(p.arrivals, best, best+1)
}

func (p *partition) endBefore(i int) int64 {
	if i == 0 {
		return p.firstEnd
	}
	return p.arrivals[i-1].end
}

// arrivedAt returns when the record at an offset arrived. It must not be below firstEnd.
func (p *partition) arrivedAt(offset int64) float64 {
	i := sort.Search(len(p.arrivals), func(i int) bool { return p.arrivals[i].end > offset })
	if i == len(p.arrivals) {
		return p.lastSeen
	}
	a, base := p.arrivals[i], p.endBefore(i)
	return a.from + (a.to-a.from)*float64(offset+1-base)/float64(a.end-base)
}

// endAt returns the high watermark at a time.
func (p *partition) endAt(time float64) float64 {
	i := sort.Search(len(p.arrivals), func(i int) bool { return p.arrivals[i].to > time })
	base := float64(p.endBefore(i))
	if i == len(p.arrivals) || time <= p.arrivals[i].from {
		return base
	}
	a := p.arrivals[i]
	return base + (float64(a.end)-base)*(time-a.from)/(a.to-a.from)
}

// writeRate returns the records a second that arrived between two times, as far as the history reaches.
func (p *partition) writeRate(from, to float64) float64 {
	from = max(from, p.firstSeen)
	if to <= from {
		return 0
	}
	return (p.endAt(to) - p.endAt(from)) / (to - from)
}
