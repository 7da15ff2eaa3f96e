package controller

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"millrace/meta/cluster"
)

// When no replica of a partition is known to have every committed record, the controller elects the one with the longest log. The
// others then truncate to that log, so a wrong choice destroys records, whereas waiting only keeps the partition offline. Hence:
//
//   - Every live replica must have reported its tail in its current session, because a restart can shorten a log.
//   - Logs are ordered by their last leader epoch first, because a deposed leader may have a long tail that was never committed.
//   - Unless the election is unclean, it waits for the replicas that were eligible last.

// Tail is the end of one replica's log.
type Tail struct {
	cluster.Session
	LastEpoch int32 // Leader epoch of the last record, or -1 if there is none.
	LogEnd    int64 // -1 if the log cannot be read.
	LogStart  int64
	Past
	// Epochs tells where the log's last few leader epochs begin.
	Epochs []EpochStart `json:",omitempty"`
	// CutTails means that intact appends may lie beyond damage at which recovery has cut the log.
	CutTails bool `json:"Remnants,omitempty"`
}

// Past is what a broker knew of a replica when it registered. It is known only for partitions with flush.messages=1.
type Past struct {
	// Confirmed means that the replica was eligible, so that its log has no record in the place of a committed one.
	Confirmed bool `json:",omitempty"`
	// Suspect means that its files showed damage, or a torn write, which looks the same.
	Suspect bool `json:",omitempty"`
}

// EpochStart is the offset of a leader epoch's first record.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// Comparable reports whether an offline partition's logs should be compared now to elect a leader. Unless the election is
// unclean, that requires that no replica is eligible and that all last known eligible replicas are back with their disks, as
// after a power failure of the whole cluster.
func Comparable(image *cluster.Image, p *cluster.Partition, unclean bool) bool {
	if p.Leader != cluster.NoLeader || !slices.ContainsFunc(p.Replicas, image.Live) {
		return false
	}
	if unclean {
		return true
	}

	noneEligible := len(p.ELR()) == 0 //rule: comparison waits for the ELR; off: true
	down := func(id int32) bool {
		return !image.Live(id) //rule: comparison waits for the last known ELR; off: false
	}
	return noneEligible && len(p.LastKnownELR()) > 0 && !slices.ContainsFunc(p.LastKnownELR(), down)
}

// Awaited says what an offline partition that is not Comparable waits for.
func Awaited(image *cluster.Image, p *cluster.Partition) error {
	if elr := p.ELR(); len(elr) > 0 {
		return fmt.Errorf("the replicas that have all records are down: start one of the brokers %v", elr)
	}
	if down := absent(image, p.LastKnownELR()); len(down) > 0 {
		return fmt.Errorf("the logs are compared once the last in-sync replicas are back: start the brokers %v", down)
	}
	return errors.New("the last in-sync replicas have none of their logs: start them on their data directories")
}

// absent returns the brokers among ids that are not live.
func absent(image *cluster.Image, ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), image.Live)
}

// Longest picks the leader of a Comparable partition from the tails of all its live replicas. An error says what the election must
// wait for.
func Longest(image *cluster.Image, p *cluster.Partition, tails []Tail, unclean bool) (leader cluster.Session, err error) {
	for _, id := range p.Replicas {
		ofCurrentSession := func(t Tail) bool {
			return t.Session == image.Broker(id).Session() //rule: comparison waits for every tail; off: true
		}
		if image.Live(id) && !slices.ContainsFunc(tails, ofCurrentSession) {
			return leader, fmt.Errorf("broker %d has not said where its log ends: see its log", id)
		}
	}

	canAwaitAbsent := len(tails) < len(p.Replicas) && !unclean
	if canAwaitAbsent && allSuspect(p, tails) { // The replica that is down may have what the others have lost.
		return leader, fmt.Errorf("the last in-sync replicas may have lost records that others have: start the brokers %v",
			absent(image, p.Replicas))
	}
	readable := func(t Tail) bool { return t.LogEnd >= 0 && slices.Contains(p.LastKnownELR(), t.NodeID) }
	if !unclean && len(p.LastKnownELR()) > 0 && !slices.ContainsFunc(tails, readable) {
		// Files that cannot be opened still hold records, which the stale logs lack.
		return leader, fmt.Errorf("the last in-sync replicas cannot read their logs: restart the brokers %v once the files that "+
			"`millrace cluster status` names can be read", p.LastKnownELR())
	}

	reference := lastEligible(p, tails)
	best := Tail{LastEpoch: -1, LogEnd: -1}
	for _, t := range tails {
		if compareTails(t, best) > 0 && !contradicts(t, reference) {
			best = t
		}
	}

	// A log that retention has emptied has no last epoch, but may still be the longest.
	for _, t := range tails {
		empty := t.LastEpoch < 0 //rule: comparison by epoch; off: true
		if empty && t.LogEnd > best.LogEnd {
			best = t
		}
	}
	if best.LogEnd < 0 {
		return leader, errors.New("no running replica can read its log: see the logs of their brokers")
	}

	// Do not elect a wiped replica, which would make one that is merely down truncate its log.
	trusted := reference.Confirmed && !reference.Suspect
	maybeWiped := best.LogEnd == 0 && !trusted
	if maybeWiped && canAwaitAbsent {
		return leader, fmt.Errorf("the running replicas are empty: start the brokers %v", absent(image, p.Replicas))
	}
	return best.Session, nil
}

// compareTails orders logs by their ends. Of equal logs, a suspect one may have lost its beginning, and one that has missed a
// DeleteRecords would bring the records back.
func compareTails(a, b Tail) int {
	if order := cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.LogEnd, b.LogEnd)); order != 0 {
		return order
	}

	switch {
	case a.Suspect == b.Suspect:
		return cmp.Compare(a.LogStart, b.LogStart)
	case a.Suspect:
		return -1
	}
	return 1
}

// allSuspect reports whether every last known eligible replica shows signs of damage.
func allSuspect(p *cluster.Partition, tails []Tail) bool {
	return !slices.ContainsFunc(tails, func(t Tail) bool { return !t.Suspect && slices.Contains(p.LastKnownELR(), t.NodeID) })
}

// lastEligible returns the tail of the replica that lost its eligibility last, which it did by registering.
func lastEligible(p *cluster.Partition, tails []Tail) (last Tail) {
	for _, t := range tails {
		if slices.Contains(p.LastKnownELR(), t.NodeID) && t.Session.Epoch > last.Session.Epoch {
			last = t
		}
	}
	return last
}

// contradicts reports whether t has records of a later epoch at offsets that the reference has confirmed. They were never committed,
// while the reference's may have been: a leader commits the records of earlier epochs without writing any of its own.
func contradicts(t, reference Tail) bool {
	return reference.Confirmed && reference.LastEpoch >= 0 &&
		slices.ContainsFunc(t.Epochs, func(e EpochStart) bool { return e.Epoch > reference.LastEpoch && e.Offset < reference.LogEnd })
}
