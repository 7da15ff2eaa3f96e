package forecast

import (
	"math"
	"math/rand/v2"
)

const (
	mb = 1e6
	gb = 1e9
)

// world is one disk whose logs are written, rolled, compressed, compacted and deleted as a broker's are. It shares no rule with the
// forecast, so running it on shows what really happens.
type world struct {
	now     float64
	step    float64
	total   float64
	topics  []*worldTopic
	tracker Tracker
	random  *rand.Rand

	stalled bool // Compression gets no time.
	checked float64
}

type worldTopic struct {
	name   string
	policy Policy
	rate   func(now float64) float64 // Arrived bytes a second, of all partitions.
	ratio  float64                   // Disk bytes for each byte that arrives from now on.
	form   int
	// chunk, if it is set, is how much a log gathers before any of it is compressed. As much as it has gathered is preallocated.
	chunk float64
	live  func(written float64) float64
	logs  []*worldLog
}

type worldLog struct {
	weight   float64
	written  float64
	clean    float64 // What the last compaction has left.
	copying  bool
	segments []worldSegment
}

type worldSegment struct {
	begun, last  float64
	bytes, plain float64 // plain is the part that is not compressed yet.
	shrunk       float64 // What the other part takes.
}

func newWorld(total float64) *world {
	return &world{total: total, step: 2 * minute, random: rand.New(rand.NewPCG(1, 2))}
}

// kept returns the default policy with another retention.
func kept(age float64) Policy {
	return Policy{
		RetentionAge: age, RetentionBytes: -1, CheckInterval: 5 * minute, SegmentAge: 7 * day, SegmentBytes: 1 << 30,
		RollBytes: 1 << 30, CompressAfter: 5 * minute, DirtyRatio: 0.5,
	}
}

func compacted() Policy {
	p := kept(-1)
	p.Compact = true
	return p
}

func even(perDay float64) func(float64) float64 { return func(float64) float64 { return perDay / day } }

// cycling has nine times the rate by day that it has by night.
func cycling(perDay float64) func(float64) float64 {
	return func(now float64) float64 { return perDay / day * (1 + 0.8*math.Sin(2*math.Pi*now/day)) }
}

// add creates a topic whose partitions differ in their rates by up to a half.
func (w *world) add(name string, partitions int, policy Policy, rate func(float64) float64) *worldTopic {
	t := &worldTopic{name: name, policy: policy, rate: rate, ratio: 1}
	var sum float64
	for range partitions {
		t.logs = append(t.logs, &worldLog{weight: 1 + w.random.Float64()/2})
		sum += t.logs[len(t.logs)-1].weight
	}
	for _, l := range t.logs {
		l.weight /= sum
	}
	w.topics = append(w.topics, t)
	return t
}

func (s worldSegment) diskBytes() float64 { return s.plain + s.shrunk }

// keepBatches makes the same records arrive so many times smaller, as a change of compression.type does. They end up as small as before.
func (t *worldTopic) keepBatches(factor float64) {
	before := t.rate
	t.rate = func(now float64) float64 { return before(now) / factor }
	t.ratio *= factor
	t.form++
}

func (t *worldTopic) size() (bytes float64) {
	for _, l := range t.logs {
		bytes += l.size()
	}
	return bytes
}

func (l *worldLog) size() (bytes float64) {
	for _, s := range l.segments {
		bytes += s.diskBytes()
	}
	return bytes
}

func (l *worldLog) plain() (bytes float64) {
	for _, s := range l.segments {
		bytes += s.plain
	}
	return bytes
}

func (t *worldTopic) preallocated(l *worldLog) float64 { return min(l.plain(), t.chunk) }

// du is size with the preallocated space.
func (t *worldTopic) du() float64 {
	bytes := t.size()
	for _, l := range t.logs {
		bytes += t.preallocated(l)
	}
	return bytes
}

func (w *world) used() (bytes float64) {
	for _, t := range w.topics {
		bytes += t.size()
	}
	return bytes
}

func (w *world) tick() {
	w.now += w.step
	check := w.now-w.checked >= 5*minute
	if check {
		w.checked += 5 * minute
	}
	for _, t := range w.topics {
		bytes := t.rate(w.now-w.step/2) * w.step
		for _, l := range t.logs {
			l.append(w.now, bytes*l.weight*(0.9+0.2*w.random.Float64()), &t.policy)
			if !w.stalled && l.plain() >= t.chunk {
				l.compress(t.rate(w.now)*l.weight*t.policy.CompressAfter, t.ratio)
			}
			if t.policy.Compact {
				l.compact(t)
			}
			over := t.policy.LimitsBytes && l.size() > float64(t.policy.RetentionBytes+t.policy.RollBytes)
			if over {
				l.compress(bytes*l.weight, t.ratio)
			}
			if check || (over && w.used() > w.total*3/4) {
				l.retain(w.now, t)
			}
		}
	}
	w.tracker.Observe(w.now, w.state(false))
}

func (l *worldLog) append(now, bytes float64, p *Policy) {
	l.written += bytes
	for bytes > 0 {
		n := len(l.segments)
		limit := float64(min(p.SegmentBytes, p.RollBytes)) // Compressed segments are not joined here.
		if n == 0 || l.segments[n-1].bytes >= limit-1 || now-l.segments[n-1].begun >= p.SegmentAge {
			l.segments = append(l.segments, worldSegment{begun: now})
		}
		s := &l.segments[len(l.segments)-1]
		part := min(bytes, limit-s.bytes)
		s.bytes += part
		s.plain += part
		s.last = now
		bytes -= part
	}
}

func (l *worldLog) compress(young, ratio float64) {
	for i := len(l.segments) - 1; i >= 0 && l.segments[i].plain > 0; i-- {
		s := &l.segments[i]
		s.shrunk += ratio * max(s.plain-young, 0)
		s.plain = min(s.plain, young)
		young -= s.plain
	}
}

func (l *worldLog) compact(t *worldTopic) {
	n := len(l.segments) - 1
	var sealed float64
	for _, s := range l.segments[:max(n, 0)] {
		sealed += s.bytes
	}
	if sealed-l.clean > t.policy.DirtyRatio*sealed {
		l.clean = min(sealed, l.weight*t.live(l.written/l.weight))
		cleaned := worldSegment{begun: l.segments[0].begun, last: l.segments[n-1].last, bytes: l.clean, shrunk: t.ratio * l.clean}
		l.segments = []worldSegment{cleaned, l.segments[n]}
	}
}

func (l *worldLog) retain(now float64, t *worldTopic) {
	size := l.size()
	for p := t.policy; len(l.segments) > 0; l.segments = l.segments[1:] {
		s := l.segments[0]
		size -= s.diskBytes()
		expired := p.RetentionAge >= 0 && now-s.last > p.RetentionAge
		if !expired && (p.RetentionBytes < 0 || len(l.segments) == 1 || size < float64(p.RetentionBytes)) {
			return
		}
	}
}

func (w *world) state(allSegments bool) []DiskState {
	d := DiskState{Directory: "/data", TotalBytes: int64(w.total), RoomBytes: int64(w.total - w.used())}
	d.Full = d.RoomBytes <= 0
	for _, t := range w.topics {
		set := ReplicaSet{Topic: t.name, Policy: t.policy, Form: t.form}
		for _, l := range t.logs {
			r := Replica{ID: l, Written: int64(l.written), InSync: !l.copying, PreallocatedBytes: int64(t.preallocated(l))}
			for _, s := range l.segments {
				r.ArrivedBytes += int64(s.bytes)
				r.DiskBytes += int64(s.diskBytes())
				r.PendingBytes += int64(s.plain)
				if due := w.now - s.last - t.policy.CompressAfter; due > 0 && s.plain > 0 {
					r.WaitingBytes += int64(s.plain)
					d.CompressionLag = max(d.CompressionLag, due)
				}
				if allSegments || t.policy.Compact {
					r.Segments = append(r.Segments, Segment{
						ArrivedBytes: int64(s.bytes), DiskBytes: int64(s.diskBytes()), Compressed: s.plain == 0,
						Age: w.now - s.last, Open: w.now - s.begun,
					})
				}
			}
			set.Replicas = append(set.Replicas, r)
		}
		d.Sets = append(d.Sets, set)
	}
	return []DiskState{d}
}

func (w *world) report() *Report { return w.tracker.Report(1, w.state(true)) }

func (w *world) disk() *Disk { return &w.report().Disks[0] }

// run advances the time, and calls each, if it is not nil, after every step.
func (w *world) run(seconds float64, each func()) {
	for end := w.now + seconds; w.now < end; {
		w.tick()
		if each != nil {
			each()
		}
	}
}

// peak runs on, and returns the highest value that a size reaches.
func (w *world) peak(seconds float64, size func() float64) (highest float64) {
	w.run(seconds, func() { highest = max(highest, size()) })
	return highest
}

// untilFull runs on until the disk is full, and returns how long that took.
func (w *world) untilFull() float64 {
	began := w.now
	for w.used() < w.total && w.now-began < 100*day {
		w.tick()
	}
	return w.now - began
}
