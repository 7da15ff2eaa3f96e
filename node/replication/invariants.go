//go:build invariants

package replication

import (
	"errors"
	"fmt"
	"slices"

	"millrace/node/replica"
)

// The simulation calls these methods on every object that an idle broker can reach (sim/heap). Nothing else runs meanwhile.

// CheckAtRest reports what a replica that has all records has left unfinished, or has kept of another role.
func (p *partition) CheckAtRest() error {
	var err error
	switch {
	case p.gone:
		err = errors.New("it is gone, and stays in memory")
	case p.busy || p.trimming || p.frame != nil || p.log.round != nil:
		err = errors.New("an answer or a pull is unfinished")
	case p.proposal != nil || p.r.proposals[p] != nil:
		err = errors.New("it proposes a change of the ISR")
	case p.leader != nil:
		err = p.checkLeading()
	case len(p.pending) > 0 || p.shard().Leads():
		err = errors.New("it acts as a leader")
	case p.fault.err == nil && p.awaitsAnswer() != (p.fetcher != nil):
		err = errors.New("it has a link without a pull, or a pull without a link")
	case p.fetcher != nil && p.cleaned != p.log.Cleaned():
		err = errors.New("it has not told its leader how far it has compacted")
	}
	if err != nil {
		return fmt.Errorf("partition %d of %s: %w", p.id.Partition, p.topic, err)
	}
	return nil
}

// awaitsAnswer reports whether a pull is outstanding. Pulls are numbered from 1, so only a follower without one accepts an answer
// with number 0. Accepting watermarks changes nothing.
func (p *partition) awaitsAnswer() bool {
	return !p.follower.Accept(replica.Answer{Kind: replica.Watermarks})
}

// checkLeading reports an idle leader that has kept a follower's state, or lacks exactly one waiting pull per connected follower.
func (p *partition) checkLeading() error {
	if p.fetcher != nil || p.lane != liveLane || p.logStart != 0 || p.awaitsAnswer() {
		return errors.New("it acts as a follower")
	}

	connected := 0
	for _, f := range p.leader.Followers() {
		if f.Connected {
			connected++
		}
		if f.Connected != (p.pendingOf(f.NodeID) != nil) {
			return fmt.Errorf("node %d counts as connected: %v, which its pull contradicts", f.NodeID, f.Connected)
		}
	}
	if connected != len(p.pending) {
		return fmt.Errorf("%d followers have %d pulls", connected, len(p.pending))
	}
	if slices.ContainsFunc(p.pending, func(s *pendingPull) bool { return !s.unanswered || s.due || s.updateQueued }) {
		return errors.New("a pull is not waiting for records")
	}
	return nil
}

// CheckAtRest reports a link that has work left, or is dead.
func (f *feed) CheckAtRest() error {
	r := f.r
	switch {
	case !r.feeds[f] || r.now().Nanoseconds()-f.heard.Load() > r.o.Config.SessionTimeout.Nanoseconds():
		return fmt.Errorf("a link from node %d is dead, and stays in memory", f.from.NodeID)
	case len(f.early) > 0:
		return fmt.Errorf("%d pulls of node %d wait for a newer cluster state", len(f.early), f.from.NodeID)
	case len(f.due)+len(f.updates)+len(f.delayed) > 0:
		return fmt.Errorf("answers to node %d are not sent", f.from.NodeID)
	}
	return nil
}

// CheckAtRest reports a link that miscounts its partitions, or has pulls left to send.
func (f *fetcher) CheckAtRest() error {
	carried := 0
	for _, p := range f.r.partitions.Range {
		if p.(*partition).fetcher == f {
			carried++
		}
	}
	if carried != f.partitions || len(f.queued) > 0 {
		return fmt.Errorf("a link to node %d counts %d of %d partitions, and has %d bytes to send", f.leader, f.partitions, carried, len(f.queued))
	}
	return nil
}
