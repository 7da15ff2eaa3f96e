package meta

import (
	"context"
	"fmt"
	"slices"
)

// audit detects nodes whose states have diverged. The leader appends an entry at which every node hashes its snapshot, and the
// voters send their hashes to all members.
type audit struct {
	lastAt int64  // Tick of the last audit.
	index  uint64 // Entry of the last audit.
	own    stateHash
	others map[uint64]stateHash // The latest hash from each member.

	cancel  context.CancelFunc
	hashing chan stateHash // Gets the hash that is being computed; nil if there is none.
}

// stop ends the hashing, if there is any, and waits for its goroutine.
func (a *audit) stop() {
	if a.hashing != nil {
		a.cancel()
		<-a.hashing
	}
}

// stateHash identifies the state at an entry. sum holds the length of its encoding and, in the low half, its checksum.
type stateHash struct{ index, sum uint64 }

// startAudit makes the leader append an audit's entry, if one is due and entries were applied since the last.
func (l *loop) startAudit() {
	c := l.node.options.Cluster
	due := l.ticks-l.audit.lastAt >= int64(c.AuditInterval/c.Tick)
	if due && l.applied > l.audit.index && len(l.roster.Members) > 1 {
		l.audit.lastAt = l.ticks
		_ = l.raft.Propose(appendPayload(nil, rosterMachine, 0, nil))
	}
}

// beginHash hashes the state as of this entry, beside the loop. A node that is still busy with an earlier audit skips this one. The
// loop passes the result to endHash.
func (l *loop) beginHash() {
	if !l.serving || l.applied+entriesKept < l.hard.GetCommit() {
		return // The other nodes are long past this entry.
	}
	l.audit.lastAt = l.ticks
	l.audit.index = l.applied
	if l.audit.hashing != nil {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	index := l.applied
	state := l.freeze()
	hashing := make(chan stateHash, 1)
	l.audit.cancel = cancel
	l.audit.hashing = hashing
	go func() {
		defer cancel()
		d, _ := state.encode(ctx, nowhere{}) // It fails only when stop cancels it, which drops the hash.
		hashing <- stateHash{index: index, sum: uint64(d.bytes)<<32 | uint64(d.crc)}
	}()
}

// endHash compares this node's hash with those that came first. A voter also sends it to all members.
func (l *loop) endHash(own stateHash) {
	l.audit.own = own
	l.audit.hashing = nil

	for _, m := range l.node.Members() {
		if m.ID != l.self() && slices.Contains(l.conf.Voters, l.self()) {
			l.send(m.ID, appendWords([]byte{kindHash}, own.index, own.sum))
		}
	}

	for from, h := range l.audit.others {
		l.noteHash(from, h)
	}
}

// noteHash records another voter's hash. It fails this node if a majority of the voters, and at least two, agree on a different
// state. A hash of an entry that this node has yet to hash is compared later, by endHash.
func (l *loop) noteHash(from uint64, h stateHash) {
	n := l.node
	sender := l.roster.find(from)
	l.audit.others[from] = h
	if h.index != l.audit.own.index || sender == nil {
		return
	}

	n.metrics.Audits.Add(1)
	if h == l.audit.own {
		return
	}
	n.metrics.AuditMismatches.Add(1)
	n.options.Logger.Error("cluster state differs from that of another node", "node", sender.NodeID, "index", h.index)

	agree := 0
	for _, id := range l.conf.Voters {
		agree += oneIf(l.audit.others[id] == h)
	}
	if agree > max(len(l.conf.Voters)/2, 1) {
		n.fence.Freeze(fmt.Errorf("the cluster state at entry %d differs from that of %d voters that agree; stop this node, %s",
			h.index, agree, RejoinAdvice(n.options.Dir)))
	}
}
