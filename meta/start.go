package meta

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// replayTarget is the time for replaying the log above which a snapshot is taken, to speed up the next startup.
const replayTarget = 100 * time.Millisecond

// open replays the log into the machines up to the last entry known to be committed. A single voter needs no other votes, so it
// campaigns immediately and applies its whole log. It first opens or creates the store, and refuses one that has lost entries. It
// also carries out a recovery, and the founding of a cluster.
func (l *loop) open() error {
	n := l.node
	invalid := invalidRecord(n.options.FS, n.options.Dir) // before Pebble replaces its logs
	var err error
	l.store, err = openStore(&n.options, n.fence, &n.metrics)
	if err != nil {
		return err
	}
	n.store = l.store

	if err := l.identify(); err != nil {
		return err
	}
	if err := l.load(); err != nil {
		return err
	}
	if err := l.verify(); err != nil {
		return err
	}
	l.store.removeStraySnapshotFiles()

	began := time.Now()
	if err := l.drive(); err != nil {
		return err
	}
	// A member withholds its vote for a while, in case it has lost entries. Torn logs stay as evidence until that ends.
	keepLogs := l.beginDoubt(invalid)
	if !keepLogs {
		l.releaseLogs()
	}
	if l.soleVoter() {
		if err := l.leadAlone(); err != nil {
			return err
		}
	}

	recovering := n.options.recovery != 0
	standalone := n.id.member == 0
	if recovering && standalone { // A standalone broker stays standalone.
		n.id.recovery = n.options.recovery
		n.options.onRecovery()
		return cmp.Or(l.snapshot(), n.Failed())
	}
	if recovering || (l.clustered() && standalone) {
		return l.foundCluster()
	}

	// A few entries can be expensive, such as new leader epochs for every partition after each crash. Take a snapshot after a
	// slow replay so that the next startup does not repeat it.
	if time.Since(began) > replayTarget {
		if err := l.snapshot(); err != nil {
			return err
		}
	} else if !l.copied {
		l.saveCopy()
	}
	return n.Failed()
}

// leadAlone elects the only voter, which commits and applies its whole log.
func (l *loop) leadAlone() error {
	if err := l.raft.Campaign(); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	if err := l.drive(); err != nil {
		return err
	}
	if l.soleVoter() && l.applied != l.lastIndex() {
		return fmt.Errorf("the only voter did not become leader: applied %d of %d entries", l.applied, l.lastIndex())
	}
	return nil
}

// identify writes this node's identity to a new directory, and refuses a directory that belongs to another node. In a cluster it
// enrolls the node first, which may block.
func (l *loop) identify() error {
	o := &l.node.options
	id, err := l.store.identity()
	if err != nil {
		return fmt.Errorf("read identity of %s: %w", o.Dir, err)
	}

	if id == nil {
		if o.used {
			return fmt.Errorf("%w: nothing is left in %s", ErrDamaged, o.Dir)
		}
		if o.Sync {
			if err := checkNew(o); err != nil {
				return err
			}
		}
	}

	var member uint64
	if l.clustered() {
		member, err = l.enroll(id)
		if err != nil {
			return err
		}
	}
	if id == nil {
		id = &identity{nodeID: o.NodeID, clusterID: cmp.Or(o.ClusterID, newClusterID()), member: member, recovery: l.enrolled.Recovery}
		if err := l.bootstrap(*id); err != nil {
			return fmt.Errorf("bootstrap %s: %w", o.Dir, err)
		}
	}

	l.node.id = *id
	// An offline tool takes the node ID from the directory.
	if o.anyNode {
		o.NodeID = id.nodeID
	}
	return id.check(o)
}

// enroll obtains this node's identity from the cluster. It returns the member ID, which is 0 for a founder. id is nil for an empty
// directory, in which case the state copy may still name the cluster and the node. It overwrites NodeID and ClusterID in the options.
func (l *loop) enroll(id *identity) (member uint64, err error) {
	o := &l.node.options
	var stored Identity
	if id != nil {
		stored = id.public()
	} else if saved := readCopyHeader(o); saved != nil {
		stored = Identity{ClusterID: saved.id.clusterID, NodeID: saved.id.nodeID}
	}

	l.enrolled, err = o.Cluster.Enroll(stored)
	if err != nil {
		return 0, err
	}
	o.NodeID = l.enrolled.Member.NodeID
	o.ClusterID = l.enrolled.ClusterID
	return l.enrolled.Member.ID, nil
}

// bootstrap writes the identity and the first snapshot of a new directory. A state copy that cannot be read is renamed, so that the
// empty state does not overwrite it.
func (l *loop) bootstrap(id identity) error {
	o := &l.node.options
	state, err := encodeState(o.Machines)
	if err != nil {
		return err
	}
	if err := keepUnreadableCopy(o); err != nil {
		return err
	}

	first := firstSnapshot(o.NodeID)
	if id.member != 0 {
		first = &raftpb.SnapshotMetadata{ConfState: &raftpb.ConfState{}} // the leader sends everything
	}
	l.fresh = true
	o.Logger.Info("new meta directory", "dir", o.Dir, "node", id.nodeID, "cluster", id.clusterID)
	return l.store.bootstrap(id, first, state)
}

// foundCluster makes this node the only voter of a cluster that starts from its state. That happens for a new cluster, when a
// standalone broker becomes a cluster, and on recovery. No other node shares the log yet, so a single local write suffices. After a
// recovery the other members remain as learners.
func (l *loop) foundCluster() error {
	n := l.node
	n.id.member = n.id.raftID()
	n.id.recovery = cmp.Or(n.options.recovery, n.id.recovery)

	if n.options.recovery == 0 {
		self := l.enrolled.Member
		self.ID = n.id.member
		l.roster = roster{Members: []seat{{Member: self}}, Founding: l.enrolled.Founding}
	} else {
		l.roster = l.roster.recovered(n.id.member)
		n.options.onRecovery()
	}

	l.conf = &raftpb.ConfState{Voters: []uint64{n.id.member}}
	for _, m := range l.roster.Members {
		if m.ID != n.id.member {
			l.conf.Learners = append(l.conf.Learners, m.ID)
		}
	}
	l.publishMembers()
	return cmp.Or(l.snapshot(), n.Failed())
}

// firstSnapshot returns the initial snapshot metadata of a new group, which makes the node its only voter.
func firstSnapshot(nodeID int32) *raftpb.SnapshotMetadata {
	return &raftpb.SnapshotMetadata{
		Index:     new(uint64(1)),
		Term:      new(uint64(1)),
		ConfState: &raftpb.ConfState{Voters: []uint64{raftID(nodeID)}},
	}
}

// verify refuses a directory that has lost acknowledged changes. Without Options.Sync the check is skipped, since a power
// failure is then expected to lose some. It also opens the store's durable index, and notes where the log ends and whether the
// state copy is that recent.
func (l *loop) verify() error {
	o := &l.node.options
	last, err := l.memory.LastIndex()
	if err != nil {
		return err
	}
	l.node.found = last
	l.node.foundTerm, _ = l.memory.Term(last)

	saved := readCopyHeader(o)
	if saved.foreignTo(l.node.id) {
		o.Logger.Warn("copy of the cluster state belongs to another cluster and will be replaced",
			"path", o.Dir+copySuffix, "cluster", saved.id.clusterID)
		saved = nil
	}
	if saved != nil && saved.id.raftID() != l.node.id.raftID() {
		saved = nil // It is from an earlier member, so it says nothing about this log.
	}

	if o.Sync {
		var promised uint64
		l.store.durable, promised, err = openDurable(o, l.node.id.clusterID)
		if err != nil {
			return err
		}
		if saved != nil {
			promised = max(promised, saved.index)
		}
		if err := checkEnd(o, last, promised); err != nil {
			return err
		}
	}

	l.copied = saved != nil && saved.index == last
	return nil
}

// releaseLogs deletes the obsolete write-ahead logs, which were kept in case they showed damage.
func (l *loop) releaseLogs() {
	if err := l.store.held.release(); err != nil {
		l.node.options.Logger.Warn("old meta log cannot be removed", "err", err)
	}
}

// load restores the machines from the stored snapshot, and creates the Raft node over the stored log. It applies no entry.
func (l *loop) load() error {
	o := &l.node.options
	stored, err := l.store.load()
	if err != nil {
		return fmt.Errorf("%s: %w", o.Dir, err)
	}
	if err := restoreState(stored.state, l.node.machines); err != nil {
		return fmt.Errorf("%s: %w", o.Dir, err)
	}

	l.memory = raft.NewMemoryStorage()
	if err := l.memory.ApplySnapshot(&raftpb.Snapshot{Metadata: stored.metadata}); err != nil {
		return fmt.Errorf("%s: %w", o.Dir, err)
	}
	// A recovery and the offline readers also want the entries beyond the stored commit index.
	commitAll := o.recovery != 0 || o.wholeLog
	if n := len(stored.entries); commitAll && n > 0 {
		stored.hard.Commit = stored.entries[n-1].Index // A majority may have acknowledged any of the entries.
	}
	l.hard = stored.hard
	l.conf = stored.metadata.ConfState
	l.publishMembers()
	if err := errors.Join(l.memory.SetHardState(stored.hard), l.memory.Append(stored.entries)); err != nil {
		return fmt.Errorf("%s: %w", o.Dir, err)
	}

	l.logBytes = stored.bytes
	l.setApplied(stored.metadata.GetIndex(), stored.metadata.GetTerm())
	l.snapshotIndex = l.applied
	l.snapshotBytes = int64(len(stored.state))

	l.raft, err = raft.NewRawNode(&raft.Config{
		ID:                        l.self(),
		ElectionTick:              electionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   storage{MemoryStorage: l.memory, loop: l},
		Applied:                   l.applied,
		MaxSizePerMsg:             roundBytes,
		MaxCommittedSizePerReady:  stepBytes,
		MaxInflightMsgs:           64,
		MaxInflightBytes:          2 * roundBytes,
		PreVote:                   true,
		CheckQuorum:               true,
		StepDownOnRemoval:         true,
		DisableProposalForwarding: true, // Raft's own may lose or duplicate a command; see proposal.go.
		Logger:                    raftLogger{logger: o.Logger},
	})
	if err != nil {
		return fmt.Errorf("%s: %w", o.Dir, err)
	}
	return nil
}

// raftID returns the member ID of a standalone broker or a founder. It is never zero, which Raft reserves for "none".
func raftID(nodeID int32) uint64 { return uint64(nodeID) + 1 }
