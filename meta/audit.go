package meta

import (
	"fmt"
	"slices"

	"millrace/perf"
)

// audit detects nodes whose states have diverged. The leader appends an entry at which every node hashes its snapshot, and the
// voters send their hashes to all members.
type audit struct {
	lastAt int64 // Tick of the last audit.
	own    stateHash
	others map[uint64]stateHash // The latest hash from each member.
}

type stateHash struct{ index, sum uint64 }

func (l *loop) startAudit() {
	c := l.node.options.Cluster
	if l.ticks-l.audit.lastAt >= int64(c.AuditInterval/c.Tick) && l.applied > l.audit.own.index && len(l.roster.Members) > 1 {
		l.audit.lastAt = l.ticks
		_ = l.raft.Propose(appendPayload(nil, rosterMachine, 0, nil))
	}
}

func (l *loop) hashState() error {
	if !l.serving || l.applied+entriesKept < l.hard.GetCommit() {
		return nil // The other nodes are long past this entry.
	}
	state, err := l.state()
	if err != nil {
		return err
	}
	l.audit.lastAt, l.audit.own = l.ticks, stateHash{l.applied, uint64(len(state))<<32 | uint64(perf.UpdateCRC32C(0, state))}
	for _, m := range l.node.Members() {
		if m.ID != l.self() && slices.Contains(l.conf.Voters, l.self()) {
			l.send(m.ID, appendWords([]byte{kindHash}, l.applied, l.audit.own.sum))
		}
	}
	for from, h := range l.audit.others {
		l.noteHash(from, h)
	}
	return nil
}

// noteHash records another voter's hash. It fails this node if a majority of the voters, and at least two, agree on a different
// state.
func (l *loop) noteHash(from uint64, h stateHash) {
	n, sender := l.node, l.roster.find(from)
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
		agree += count(l.audit.others[id] == h)
	}
	if agree > max(len(l.conf.Voters)/2, 1) {
		n.fence.Freeze(fmt.Errorf("the cluster state at entry %d differs from that of %d voters that agree; stop this node, %s",
			h.index, agree, RejoinAdvice(n.options.Dir)))
	}
}
