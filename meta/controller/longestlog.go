package controller

import (
	"cmp"
	"slices"

	"millrace/meta/cluster"
)

// Tail is the end of one replica's log.
type Tail struct {
	cluster.Session
	LastEpoch int32 // Leader epoch of the last record, or -1 if there is none.
	LogEnd    int64 // -1 if the log cannot be read.
	LogStart  int64 // 0 from a node of an earlier release.
}

// Comparable reports whether an offline partition's logs should be compared now to elect a leader. Unless the election is
// unclean, that requires that no replica is eligible and that all last known eligible replicas are back with their disks, as
// after a power failure of the whole cluster.
func Comparable(image *cluster.Image, p *cluster.Partition, unclean bool) bool {
	if p.Leader != cluster.NoLeader || !slices.ContainsFunc(p.Replicas, image.Live) {
		return false
	}
	return unclean || len(p.ELR()) == 0 && len(p.LastKnownELR()) > 0 &&
		!slices.ContainsFunc(p.LastKnownELR(), func(id int32) bool { return !image.Live(id) })
}

// Longest picks the leader of a Comparable partition from the tails of all its live replicas.
func Longest(image *cluster.Image, p *cluster.Partition, tails []Tail, unclean bool) (leader cluster.Session, ok bool) {
	for _, id := range p.Replicas {
		if image.Live(id) && !slices.ContainsFunc(tails, func(t Tail) bool { return t.Session == image.Broker(id).Session() }) {
			return leader, false
		}
	}
	best := Tail{LastEpoch: -1, LogEnd: -1}
	for _, t := range tails {
		// Of equal logs, one that has missed a DeleteRecords would bring the records back.
		if cmp.Or(cmp.Compare(t.LastEpoch, best.LastEpoch), cmp.Compare(t.LogEnd, best.LogEnd), cmp.Compare(t.LogStart, best.LogStart)) > 0 {
			best = t
		}
	}
	for _, t := range tails {
		if t.LastEpoch < 0 && t.LogEnd > best.LogEnd { // retention has emptied the longest log
			best = t
		}
	}
	// Do not elect a wiped replica, which would make one that is merely down truncate its log.
	if best.LogEnd < 0 || best.LogEnd == 0 && len(tails) < len(p.Replicas) && !unclean {
		return leader, false
	}
	return best.Session, true
}
