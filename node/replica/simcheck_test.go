package replica

import (
	"fmt"
	"math/bits"
	"slices"

	"millrace/meta/cluster"
)

// ledger records the guarantees given to clients. It is reset when a replica that was not eligible is elected.
type ledger struct {
	since     int32     // the epoch of that election
	committed []*record // by offset; nil where no reader saw one
	expired   int64     // retention has removed the offsets below this
	leaders   map[int32]cluster.Session
	highs     map[int32]int64
	lastLost  []int32 // replicas that ceased to be eligible while the partition was offline
	grown     bool    // it has grown since the logs were last checked
}

// violation is the panic that ends a history.
type violation string

func (w *world) fail(format string, args ...any) { panic(violation(fmt.Sprintf(format, args...))) }

func (w *world) must(err error) {
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) checkNewLeader(n *node) {
	if w.tracing {
		w.note("%d leads epoch %d with %v", n.id, n.epoch, n.log)
	}
	if w.leaders == nil {
		w.leaders, w.highs = map[int32]cluster.Session{}, map[int32]int64{}
	}
	if other, ok := w.leaders[n.epoch]; ok {
		w.fail("one leader: %v and %v both lead epoch %d", other, n.session, n.epoch)
	}
	w.leaders[n.epoch], w.highs[n.epoch] = n.session, n.log.high
}

// checkCommitted follows every call that may move a leader's high watermark.
func (w *world) checkCommitted(n *node) {
	before := w.highs[n.epoch]
	if n.log.high == before {
		return
	}
	if n.log.high < before {
		w.fail("high watermark: it fell from %d to %d in epoch %d", before, n.log.high, n.epoch)
	}
	w.note("%d commits up to %d", n.id, n.log.high)
	w.highs[n.epoch] = n.log.high
	topic, p := n.image.Partition(shard)
	for _, r := range n.log.between(before, n.log.high) {
		if copies := bits.OnesCount(r.storedBy); r.epoch == n.epoch && copies < min(n.image.MinISR(topic).Of(p), p.ReplicationFactor()) {
			w.fail("durability: %v was committed with %d copies", r, copies)
		}
	}
	w.read(n)
}

// read consumes every record that a leader or follower serves.
func (w *world) read(n *node) {
	if n.log.matched < w.since {
		return
	}
	for int64(len(w.committed)) < n.log.high {
		w.committed, w.grown = append(w.committed, nil), true
	}
	for _, r := range n.log.between(0, n.log.high) {
		if seen := w.committed[r.offset]; seen == nil {
			w.committed[r.offset] = r
		} else if seen != r {
			w.fail("stable reads: %d serves %v where a reader saw %v", n.id, r, seen)
		}
	}
}

func (w *world) checkLogs() {
	for _, n := range w.nodes {
		if n.log.changed {
			w.read(n)
			for _, other := range w.nodes {
				if other != n {
					w.checkMatching(n, other)
				}
			}
		}
	}
	p := w.partition()
	for _, n := range w.nodes {
		if (n.log.changed || w.grown) && p.Eligible(n.id) && n.lostIn == 0 {
			if n.log.end < int64(len(w.committed)) {
				w.fail("high watermark: %d is above the log end of %d, which may be elected", len(w.committed), n.id)
			}
			if r := w.missing(n.log); r != nil {
				w.fail("durability: %d may be elected but lacks %v", n.id, r)
			}
		}
		n.log.changed = false
	}
	w.grown = false
}

// missing returns the first committed record that a log lacks, although neither retention nor compaction may remove it.
func (w *world) missing(l *listLog) *record {
	newest, have := newestByKey(w.committed), l.records
	for _, r := range w.committed {
		if r == nil || r.offset < w.expired || w.compacted && (r.tombstone || r != newest[r.key] || r.epoch < w.since) {
			continue
		}
		for len(have) > 0 && have[0].offset < r.offset {
			have = have[1:]
		}
		if len(have) == 0 || have[0] != r {
			return r
		}
	}
	return nil
}

// checkMatching requires that two logs with the same epoch at an offset are equal up to there.
func (w *world) checkMatching(n, other *node) {
	diverged := false
	for a, b := n.log.records, other.log.records; len(a) > 0 && len(b) > 0; {
		switch {
		case a[0].offset < b[0].offset:
			a = a[1:]
		case a[0].offset > b[0].offset:
			b = b[1:]
		default:
			diverged = diverged || a[0] != b[0]
			if diverged && a[0].epoch == b[0].epoch {
				w.fail("log matching: %d and %d differ at or below %v", n.id, other.id, a[0])
			}
			a, b = a[1:], b[1:]
		}
	}
}

func (w *world) checkCommand(before *cluster.Image, c cluster.Command) {
	image, old, p := w.image(), partitionOf(before), w.partition()
	w.grown = w.grown || old != p
	if old.Leader != cluster.NoLeader {
		w.lastLost = nil
	}
	if slices.ContainsFunc(p.ISR, func(id int32) bool { return !image.Live(id) }) ||
		slices.Contains(p.ISR, p.Leader) != (p.Leader != cluster.NoLeader) || p.Leader == cluster.NoLeader && len(p.ISR) > 0 {
		w.fail("state: leader %d with ISR %v", p.Leader, p.ISR)
	}
	if alter, _ := c.(cluster.AlterISR); old.Leader != p.Leader && image.Live(old.Leader) && !slices.Contains(p.Replicas, old.Leader) &&
		len(alter.Changes) > 0 && alter.Changes[0].Leader == old.Leader {
		w.fail("handover: %d was removed without one", old.Leader)
	}
	if !p.Reassigning() && slices.ContainsFunc(p.Replicas, func(id int32) bool { return old.Incoming(id) && !p.Eligible(id) }) {
		w.fail("durability: a reassignment ended before its new replicas were in sync")
	}
	_, forced := c.(cluster.ElectLeaders)
	sole := len(p.Replicas) == 1 && !old.Eligible(p.Leader)
	if r, ok := c.(cluster.RegisterMember); ok {
		if n := w.node(r.NodeID); n.lostIn != 0 && image.Broker(n.id).Incarnation[0] > n.lostIn {
			n.lostIn, w.grown = 0, true
			if old.Leader == cluster.NoLeader && old.Eligible(n.id) {
				w.lastLost = append(w.lastLost, n.id)
			}
			sole = sole || len(p.Replicas) == 1 && p.Leader == n.id
		}
	} else if len(old.ISR)+len(old.ELR()) > 0 && len(p.ISR)+len(p.ELR()) == 0 {
		w.fail("durability: no replica is eligible any more, although none lost its log")
	}
	if p.Leader != cluster.NoLeader && p.LeaderEpoch != old.LeaderEpoch && (forced || sole) {
		others := slices.ContainsFunc(old.Replicas, func(id int32) bool { return id != p.Leader && old.Eligible(id) })
		if _, handover := c.(cluster.AlterISR); others && !w.unclean && !handover {
			w.fail("durability: %d was elected in place of an eligible replica", p.Leader)
		}
		w.since, w.committed = p.LeaderEpoch, nil
		w.expired = w.node(p.Leader).log.end // replicas may differ in how much of the older records they have expired
	}
}

// checkLongest requires that an election by longest log loses no acknowledged record, provided that one of the replicas
// compared has them all.
func (w *world) checkLongest(winner *node) {
	lost, p := w.missing(winner.log), w.partition()
	if lost == nil || !lost.acked || !lost.acksAll || w.since > 0 {
		return
	}
	for _, id := range p.Replicas {
		asked := w.image().Live(id) || !w.unclean && slices.Contains(w.lastLost, id)
		if asked && w.missing(w.node(id).log) == nil {
			w.fail("durability: %d is chosen without %v, which %d has", winner.id, lost, id)
		}
	}
}

// handoverCheck returns the check that a planned move keeps acks=1 records too, unless it gave up waiting.
func (w *world) handoverCheck(n *node) func(*cluster.Image) {
	if n.leader == nil || n.leader.handover.holding && n.leader.handover.barrier == unbounded {
		return nil
	}
	epoch, drained := n.epoch, n.leader.state
	return func(before *cluster.Image) {
		old, to := partitionOf(before), w.partition().Leader
		if old.PartitionEpoch != drained.PartitionEpoch || to == n.id || !slices.Contains(old.ISR, to) || w.node(to).lostIn != 0 {
			return
		}
		for _, r := range n.log.between(w.node(to).log.end, n.log.end) {
			if r.acked && r.epoch == epoch {
				w.fail("handover: %d takes over without %v", to, r)
			}
		}
	}
}

// inSync reports whether the partition has a leader, a full ISR and no move under way.
func (w *world) inSync() bool {
	p := w.partition()
	return len(p.ISR) == len(p.Replicas) && !p.Reassigning() && len(p.ELR()) == 0 && p.Successor(new(cluster.Image), 1) == cluster.NoLeader
}

func (w *world) converged() bool {
	p := w.partition()
	return w.inSync() && !slices.ContainsFunc(p.Replicas, func(id int32) bool {
		n, leader := w.node(id), w.node(p.Leader).log
		return n.process == nil || n.epoch != p.LeaderEpoch || n.log.end != leader.end ||
			n.log.high != leader.end || n.log.start < leader.start
	})
}

// checkDeletedKeys complements missing: together they say that converged logs are equal but for compaction.
func (w *world) checkDeletedKeys() {
	want := newestByKey(w.committed)
	for _, id := range w.partition().Replicas {
		for key, r := range newestByKey(w.node(id).log.records) {
			if r != nil && r != want[key] && w.since == 0 {
				w.fail("compaction: %d keeps %v, which %v replaced", id, r, want[key])
			}
		}
	}
}
