package forecast

import (
	"maps"
	"math"
)

// weightMemory is the time in which a write loses most of its part in a replica's weight.
const weightMemory = day / 2

// Tracker holds the history of one node. Its zero value is ready for use. It is not safe for concurrent use.
type Tracker struct {
	now   float64
	disks map[string]*diskTrack
}

type diskTrack struct {
	pending history // The level is what will be compressed, due or not: a starved compressor seals nothing, so no more becomes due.
	sets    map[string]*setTrack
}

type setTrack struct {
	history  history // The level is in disk bytes.
	replicas map[any]*replicaTrack
	form     int
	seen     float64

	pending, preallocated recentPeak
}

type replicaTrack struct {
	written int64
	inSync  bool
	seen    float64
	// weight is a fading sum of its writes. It divides the set's inflow among the replicas, which each have limits of their own.
	weight float64

	compaction *compaction // nil unless the topic is compacted
}

// Observe adds a sample. now is on a monotonic clock, and later than at the last call.
func (t *Tracker) Observe(now float64, disks []DiskState) {
	fade := math.Exp((t.now - now) / weightMemory)
	t.now = now
	before := t.disks
	t.disks = make(map[string]*diskTrack, len(disks))

	for _, d := range disks {
		track := before[d.Directory]
		if track == nil {
			track = &diskTrack{sets: map[string]*setTrack{}}
		}
		t.disks[d.Directory] = track

		var pending int64
		for i := range d.Sets {
			s := &d.Sets[i]
			if set := track.sets[s.Topic]; set == nil || set.form != s.Form {
				track.sets[s.Topic] = &setTrack{replicas: map[any]*replicaTrack{}, form: s.Form}
			}
			sizes := s.sizes()
			track.sets[s.Topic].observe(now, fade, s, sizes)
			pending += sizes.PendingBytes
		}
		track.pending.add(now, 0, pending)
		maps.DeleteFunc(track.sets, func(_ string, s *setTrack) bool { return s.seen != now })
	}
}

func (t *setTrack) observe(now, fade float64, s *ReplicaSet, sizes Sizes) {
	t.seen = now
	var written float64
	for i := range s.Replicas {
		r := &s.Replicas[i]
		track := t.replicas[r.ID]
		if track == nil {
			track = &replicaTrack{written: r.Written}
			t.replicas[r.ID] = track
		}

		appended := max(r.Written-track.written, 0)
		track.weight *= fade
		if track.inSync && r.InSync {
			track.weight += float64(appended)
			written += float64(appended)
		}
		track.written = r.Written
		track.inSync = r.InSync
		track.seen = now

		switch {
		case !s.Policy.Compact || !r.InSync:
			track.compaction = nil
		case track.compaction == nil:
			track.compaction = newCompaction(now, r, &s.Policy)
		default:
			track.compaction.observe(now, r, &s.Policy)
		}
	}

	if len(t.replicas) > len(s.Replicas) {
		t.forgetDeparted(now)
	}
	t.history.add(now, written, sizes.DiskBytes)
	t.pending.observe(now, sizes.PendingBytes)
	t.preallocated.observe(now, sizes.PreallocatedBytes)
}

// forgetDeparted takes the replicas that have left out of the history, so that a move relieves the forecast at once.
func (t *setTrack) forgetDeparted(now float64) {
	before := t.weight()
	maps.DeleteFunc(t.replicas, func(_ any, r *replicaTrack) bool { return r.seen != now })
	if before > 0 {
		t.history.scale(t.weight() / before)
	}
}

func (t *setTrack) weight() (sum float64) {
	for _, r := range t.replicas {
		sum += r.weight
	}
	return sum
}

// Compression is said to be behind after lagMax. A young history has seen no lag worked off, so its forecast stops counting on
// compression sooner, from lagMin on.
const (
	lagMin = 30
	lagMax = 10 * minute
)

// behindFor reports whether a segment has waited for so many seconds, and what is pending has grown in that time. An old history that is
// being worked off has the lag too, but shrinks.
func (t *diskTrack) behindFor(d *DiskState, seconds float64) bool {
	return d.CompressionLag >= seconds && t.pending.span() >= seconds && t.pending.risenIn(seconds) > 0
}
