package forecast

import (
	"math"
	"sort"
)

// historyMax covers a day, and the hours around its beginning that a surge is compared with.
const historyMax = 28 * hour

// sample is a moment of a history.
type sample struct {
	at      float64
	written float64 // A running total of arrived bytes.
	level   int64   // The bytes that were there.
	peak    int64   // The highest level since the sample before.
}

// history holds some fifty samples, oldest first. They thin out with age until one an hour is left, and an idle history has two.
type history []sample

// add records the bytes written since the last sample, and the level.
func (h *history) add(now, written float64, level int64) {
	all := *h
	if len(all) > 0 {
		written += all.last().written
	}
	next := sample{now, written, level, level}
	if n := len(all); n >= 2 && all[n-1].equals(next) && all[n-2].equals(next) {
		all[n-1].at = now
	} else {
		all = append(all, next).thinned(now)
	}

	if len(all) > 1 && now-all[1].at >= historyMax {
		all = all[:copy(all, all[1:])]
	}
	*h = all
}

func (s sample) equals(o sample) bool {
	return s.written == o.written && s.level == o.level && s.peak == o.peak
}

// thinned keeps the first sample of each period. The periods are fractions of an hour that nest, and are at most half the age.
func (h history) thinned(now float64) history {
	kept := h[:1]
	period := hour
	for i := 1; i < len(h); i++ {
		for period > max((now-h[i].at)/2, 1) {
			period /= 2
		}
		// The sample before an idle time stays too, or the bytes before it would be spread over that time.
		if i == len(h)-1 || h[i+1].at-h[i].at > period || math.Floor(h[i].at/period) != math.Floor(kept.last().at/period) {
			kept = append(kept, h[i])
		} else {
			h[i+1].peak = max(h[i+1].peak, h[i].peak)
		}
	}
	return kept
}

func (h history) last() sample { return h[len(h)-1] }

// span returns the time that the history covers.
func (h history) span() float64 {
	if len(h) == 0 {
		return 0
	}
	return h.last().at - h[0].at
}

// ago interpolates the totals at some time before the last sample. Before the first sample they are those of that one.
func (h history) ago(age float64) (written, level float64) {
	at := h.last().at - age
	i := sort.Search(len(h)-1, func(i int) bool { return h[i].at >= at })
	if i == 0 {
		return h[0].written, float64(h[0].level)
	}

	a, b := h[i-1], h[i]
	part := (at - a.at) / (b.at - a.at)
	return a.written + part*(b.written-a.written), float64(a.level) + part*float64(b.level-a.level)
}

// writtenIn returns the bytes written in the last so many seconds.
func (h history) writtenIn(seconds float64) float64 {
	before, _ := h.ago(seconds)
	return h.last().written - before
}

// risenIn returns by how much the level has risen in the last so many seconds.
func (h history) risenIn(seconds float64) float64 {
	_, before := h.ago(seconds)
	return float64(h.last().level) - before
}

func (h history) peak() (bytes int64) {
	for _, s := range h {
		bytes = max(bytes, s.peak)
	}
	return bytes
}

// scale multiplies all that was written.
func (h history) scale(factor float64) {
	for i := range h {
		h[i].written *= factor
	}
}

// recentPeak is the highest value of the last day or two.
type recentPeak struct {
	today, yesterday int64
	began            float64 // When today did.
}

func (p *recentPeak) observe(now float64, bytes int64) {
	if now-p.began >= day {
		*p = recentPeak{yesterday: p.today, began: now}
	}
	p.today = max(p.today, bytes)
}

func (p *recentPeak) bytes() int64 { return max(p.today, p.yesterday) }
