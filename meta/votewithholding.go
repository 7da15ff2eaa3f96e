package meta

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// doubtMax is how long a member waits for the other voters if there is a sign that its log went back. The usual cause is a power
	// failure, and that must not keep a majority from electing a leader for good.
	doubtMax = 30 * time.Second
	// doubtTimeouts is how many election timeouts a starting member waits for all voters when nothing suggests that its log was
	// rolled back. It covers nodes that are started together.
	doubtTimeouts = 3
	// termsSkipped is how far skipTerms jumps. It exceeds the elections that can lie between the disk snapshots of one backup.
	termsSkipped = 1000
)

// doubt is the state of a member from its start until it follows a leader. It may have lost entries that it acknowledged, to bit rot
// or because it was restored from a snapshot, and its vote could then elect a leader that lacks committed ones. So it supports only a
// log that is as long as that of every voter.
type doubt struct {
	until   time.Time         // The end of the wait for the voters.
	ends    map[uint64]logEnd // by voter
	torn    bool              // The write-ahead log ended in an invalid record.
	expired bool              // The time is over, and the member votes as usual.
	skipped bool              // skipTerms has acted, which it does once.
}

// logEnd is the last entry of a Raft log.
type logEnd struct{ term, index uint64 }

// before reports whether a log is less up to date than another, in the order of Raft's elections.
func (e logEnd) before(other logEnd) bool {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index)) < 0
}

// AwaitsVoters reports whether this node helps to elect a leader only once it has heard from all voters.
func (n *Node) AwaitsVoters() bool { return n.awaitsVoters.Load() }

// beginDoubt starts the wait for the other voters, if there are any. invalid is the result of invalidRecord. beginDoubt reports
// whether the write-ahead logs must be kept, so that another restart finds the invalid record too.
func (l *loop) beginDoubt(invalid error) (keepLogs bool) {
	o := &l.node.options
	if invalid != nil {
		o.Logger.Warn("meta log is damaged or torn: its newest changes may be missing", "err", invalid)
	}
	if !l.clustered() || l.soleVoter() {
		return false
	}

	wait := doubtTimeouts * l.electionTimeout()
	mayBeRestored := o.Cluster.MayBeRestored //rule: the first election waits for a newer snapshot; off: false
	if invalid != nil || mayBeRestored {
		wait = doubtMax
	}
	l.doubt = &doubt{until: time.Now().Add(wait), ends: map[uint64]logEnd{}, torn: invalid != nil}
	l.node.awaitsVoters.Store(true)
	return l.doubt.torn
}

// withholds reports whether a message must be dropped because it could elect a log that is too short.
func (l *loop) withholds(m *raftpb.Message) bool {
	l.reviewDoubt()
	if l.doubt == nil {
		return false
	}

	candidate := logEnd{term: m.GetLogTerm(), index: m.GetIndex()}
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
	case raftpb.MsgPreVoteResp:
		if m.GetReject() {
			return false
		}
		candidate = l.logEnd() // This node is the candidate.
	default:
		return false
	}

	if l.doubt.expired {
		return false
	}
	hasLongerLog := func(voter uint64) bool { return candidate.before(l.doubt.ends[voter]) }
	return len(l.unheard()) > 0 || slices.ContainsFunc(l.conf.Voters, hasLongerLog)
}

// unheard returns the other voters whose log ends are unknown.
func (l *loop) unheard() []uint64 {
	return slices.DeleteFunc(slices.Clone(l.conf.Voters), func(id uint64) bool {
		_, heard := l.doubt.ends[id]
		return heard || id == l.self()
	})
}

// skipTerms handles the answer to a pre-vote, and reports whether it has restarted the campaign in a far later term. It does so if
// the pre-vote was granted and a member that takes no part may have been restored to a newer state. The new leader's entries then
// differ from all of that member's by their terms, so that it notices; see lacksApplied.
func (l *loop) skipTerms(m *raftpb.Message) bool {
	status := l.raft.BasicStatus()
	if l.doubt == nil || l.doubt.skipped || m.GetReject() || status.RaftState != raft.StatePreCandidate {
		return false
	}

	// Any unheard voter and any learner counts, even without a sign of a restore.
	absent := len(l.unheard()) + len(l.conf.Learners)
	if absent == 0 {
		return false
	}

	l.doubt.skipped = true
	l.enterTerm(status.GetTerm() + termsSkipped)
	_ = l.raft.Campaign()
	return true
}

func (l *loop) logEnd() logEnd {
	term, _ := l.memory.Term(l.lastIndex())
	return logEnd{term: term, index: l.lastIndex()}
}

// askForLogEnds asks the voters that have not answered yet, while this member is in doubt and has no leader. It runs at every tick.
func (l *loop) askForLogEnds() {
	l.reviewDoubt()
	if l.doubt != nil && l.raft.BasicStatus().Lead == raft.None {
		for _, id := range l.unheard() {
			l.send(id, []byte{kindAskLogEnd})
		}
	}
}

// tellLogEnd answers askForLogEnds. It also says whether this member is past its own doubt.
func (l *loop) tellLogEnd(to uint64) {
	end := l.logEnd()
	settled := uint64(oneIf(l.doubt == nil))
	l.send(to, appendWords([]byte{kindLogEnd}, end.term, end.index, settled))
}

// parseLogEnd returns the event that takes in a message of tellLogEnd.
func parseLogEnd(from uint64, body []byte) (func(*loop), error) {
	var end logEnd
	var settled uint64
	if _, ok := cutWords(body, &end.term, &end.index, &settled); !ok {
		return nil, io.ErrUnexpectedEOF
	}

	return func(l *loop) {
		switch {
		case l.doubt == nil: // The answer is late.
		case settled != 0 && !l.doubt.torn: // The sender has followed a leader since its start, so the cluster was not restored.
			l.endDoubt()
		default:
			l.doubt.ends[from] = end
		}
	}, nil
}

// reviewDoubt ends the doubt once the log has an entry of a present leader, and the wait once the time is over.
func (l *loop) reviewDoubt() {
	d := l.doubt
	if d == nil {
		return
	}

	status := l.raft.BasicStatus()
	if status.Lead != raft.None && l.logEnd().term == status.GetTerm() {
		l.endDoubt()
	} else if !d.expired && !time.Now().Before(d.until) {
		if d.torn {
			l.node.options.Logger.Warn("not all voters have answered: this node votes with a meta log that may lack its newest changes")
		}
		l.endWait()
	}
}

func (l *loop) endDoubt() {
	l.endWait()
	l.doubt = nil
}

// endWait lets the member vote as usual. Its doubt stays, since skipTerms may still be needed.
func (l *loop) endWait() {
	if l.doubt.torn {
		l.releaseLogs()
	}
	l.doubt.torn = false
	l.doubt.expired = true
	l.node.awaitsVoters.Store(false)
}

// lacksApplied reports whether an append or a snapshot shows that the leader's log lacks an entry that this member has applied. Raft
// rules that out unless a majority went back in time. Without this check, the member would confirm the leader's entries
// without storing them, and wait for ever.
func (l *loop) lacksApplied(m *raftpb.Message) bool {
	if m.GetTerm() < l.raft.BasicStatus().GetTerm() {
		return false // Raft takes no entries from a deposed leader.
	}

	// Terms never fall within a log, so an entry can conflict with the last applied one without having its index.
	conflicts := func(index, term uint64) bool {
		if index > l.applied {
			return term < l.appliedTerm
		}
		own, err := l.memory.Term(index)
		return term > l.appliedTerm || (err == nil && own != term)
	}
	snapshot := m.GetSnapshot().GetMetadata()
	return conflicts(m.GetIndex(), m.GetLogTerm()) ||
		conflicts(snapshot.GetIndex(), snapshot.GetTerm()) ||
		slices.ContainsFunc(m.Entries, func(e *raftpb.Entry) bool { return conflicts(e.GetIndex(), e.GetTerm()) })
}

func (l *loop) errOthersWentBack() error {
	o := &l.node.options
	return fmt.Errorf("%s has changes of the cluster state up to entry %d that the controller lacks: the other nodes have started "+
		"from an older state, as after a restore from snapshots. To keep the newest topics and records, stop all nodes, run "+
		"`millrace cluster recover --data-dir %s --dry-run=false` here (if several nodes say this, where the entry is highest), "+
		"move meta/ out of the data directory of every other node, and start all. To keep the controller's state instead, and give up "+
		"the topics that it lacks, %s", o.Dir, l.applied, o.FS.PathDir(o.Dir), RejoinAdvice(o.Dir))
}
