package meta

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"millrace/perf"
)

// The most that one round of the loop takes from the proposal queue.
const (
	roundProposals = 1024
	roundBytes     = 4 << 20
)

// stepBytes bounds the commands that one step of the loop applies, so that a node that catches up still hears its ticks and messages.
const stepBytes = 32 << 10

// loop is the goroutine that owns the Raft node, the store and the machines.
type loop struct {
	node     *Node
	store    *store
	raft     *raft.RawNode
	memory   *raft.MemoryStorage // The log after the snapshot, which is also in the store.
	hard     *raftpb.HardState   // The latest; the store may not have its commit index yet.
	conf     *raftpb.ConfState   // nil while a change is being applied
	roster   roster
	enrolled Enrollment

	waiting  map[uint64]*proposal // Unanswered proposals, by ID.
	unsent   []*proposal          // The subset of waiting that has not been sent to a leader.
	session  uint64               // Random; the IDs of proposals, barriers and calls count up from it.
	lastID   uint64
	barriers map[uint64]*barrier
	calls    map[uint64]*call

	ticks      int64
	heard      map[uint64]time.Time // When each member's last message arrived.
	office     office
	succession succession
	election   election
	audit      audit
	doubt      *doubt // nil once this run has followed a leader

	saving   *save               // nil unless one is running
	outgoing map[uint64]outgoing // The snapshots in the messages that Raft has not handed over yet, by index.
	incoming *incoming           // The snapshot that Raft was given in this step, or nil.

	stepApplied   int    // Bytes of the entries that this step has applied.
	applied       uint64 // Index of the last applied entry.
	appliedTerm   uint64
	snapshotIndex uint64
	snapshotBytes int64
	logBytes      int64 // Of the entries after the snapshot.
	copied        bool  // The state copy is as recent as the log was at startup.
	fresh         bool  // The directory is new and nothing has been proposed yet.
	serving       bool  // Startup has finished.
}

// run opens the store, serves proposals and closes the store. It sends the result of opening to opened, and returns only after
// Close, even if the node fails.
func (n *Node) run(opened chan<- error) {
	defer close(n.done)
	l := &loop{
		node:     n,
		waiting:  map[uint64]*proposal{},
		session:  rand.Uint64() >> 1,
		barriers: map[uint64]*barrier{},
		calls:    map[uint64]*call{},
		heard:    map[uint64]time.Time{},
	}
	l.lastID = l.session
	l.election.down = map[uint64]time.Time{}
	l.audit.others = map[uint64]stateHash{}
	l.outgoing = map[uint64]outgoing{}
	n.machines = withRoster(n.options.Machines, &l.roster)

	err := l.open()
	opened <- err
	if err == nil {
		l.serving = true
		if err := l.serve(); err != nil {
			n.fence.Freeze(err)
		}
		// After damage to the store, the state in memory is the only complete one, and a repair starts from the copy.
		if failure := n.Failed(); failure == nil || errors.Is(failure, ErrDamaged) {
			l.saveCopy()
		}
	}

	l.abandon()
	n.publish(leadership{})
	l.endSave()
	l.audit.stop()

	<-n.stop // a failed node keeps its directory locked until Close
	if l.store != nil {
		reported := n.Failed() != nil
		err := l.store.close()
		if !reported {
			n.closeErr = err
		}
	}
}

// abandon fails all pending proposals.
func (l *loop) abandon() {
	err := ErrClosed
	if failure := l.node.Failed(); failure != nil {
		err = fmt.Errorf("%w: %w", ErrFailed, failure)
	}
	for _, p := range l.waiting {
		l.answer(p, answer{err: err})
	}
}

// serve runs the loop until Close or a failure. A standalone broker has no ticker.
func (l *loop) serve() error {
	n := l.node
	var ticks <-chan time.Time
	if l.clustered() {
		ticker := time.NewTicker(n.options.Cluster.Tick)
		defer ticker.Stop()
		ticks = ticker.C
	}
	always := make(chan struct{})
	close(always)

	for {
		// A step that was full may have left entries to apply, so the next does not wait for an event.
		var unfinished <-chan struct{}
		if l.stepApplied >= stepBytes {
			unfinished = always
		}

		first := func(*loop) {} // The event that begins the step.
		select {
		case p := <-n.proposals:
			first = func(l *loop) { l.take(p) }
		case first = <-n.events:
		case <-ticks:
			first = func(l *loop) {
				l.tick()
				l.askForLogEnds()
			}
		case <-l.election.due:
			first = (*loop).campaignEarly
		case <-l.saved():
			first = (*loop).endSave
		case own := <-l.audit.hashing:
			first = func(l *loop) { l.endHash(own) }
		case <-unfinished:
		case <-n.stop:
			return nil
		case <-n.failed:
			return n.Failed()
		}

		var err error
		took := perf.CPUTimeOf(func() {
			first(l)
			err = l.round()
		})
		if err != nil {
			return err
		}
		n.metrics.StepMax.Store(max(n.metrics.StepMax.Load(), int64(took)))
	}
}

// round handles all pending events and proposals together, so that they share one write and one fsync. It ends after about
// stepBytes of applied entries, and may begin a snapshot.
func (l *loop) round() error {
	for range len(l.node.events) {
		event := <-l.node.events
		event(l)
	}
	if err := l.node.Failed(); err != nil {
		return err
	}

	l.stepApplied = 0
	for again := true; again && l.stepApplied < stepBytes; {
		l.submit()
		l.advanceBarriers()
		again = l.raft.HasReady() // What drive applies may release barriers and requeue proposals.
		if err := l.drive(); err != nil {
			return err
		}
	}
	l.dropIncoming()
	l.office.ticked = false

	if l.fresh && l.node.metrics.Proposals.Load() > 0 {
		l.fresh = false
		done := l.watchDisk()
		l.saveCopy() // The copy written at startup is empty and would be mistaken for a new cluster state.
		done()
	}
	return l.compact()
}

// tick advances Raft's clock, and does the periodic work of this node's role.
func (l *loop) tick() {
	l.ticks++
	l.raft.Tick()
	l.retryProposals()
	maps.DeleteFunc(l.calls, func(_ uint64, c *call) bool { return c.ctx.Err() != nil })

	status := l.raft.BasicStatus()
	switch {
	case status.RaftState == raft.StateLeader:
		l.govern()
	case l.soleVoter():
		_ = l.raft.Campaign()
	case status.Lead != raft.None && l.silence(status.Lead) > 2*l.electionTimeout():
		_ = l.raft.ForgetLeader() // a learner never campaigns, and would name a dead leader for ever
	case status.Lead != raft.None && l.node.options.Cluster.ReplaceSlowLeader:
		l.challengeSlowLeader(status)
	}
}

// drive processes Raft's Ready until there is none left or the step is full: it writes the log, sends messages and applies
// committed entries. A step has no limit during startup.
func (l *loop) drive() error {
	for l.raft.HasReady() && (!l.serving || l.stepApplied < stepBytes) {
		ready := l.raft.Ready()

		// An established leader writes in parallel with its followers. Any other node must write first, because its messages
		// assert what is on its disk.
		early := l.leading()
		if early {
			l.sendRaft(ready.Messages)
		} else {
			l.publishLeader()
		}
		if err := l.persist(&ready); err != nil {
			return err
		}
		if !early {
			l.sendRaft(ready.Messages)
		}

		for _, e := range ready.CommittedEntries {
			l.stepApplied += len(e.Data) + payloadHeaderBytes
			if err := l.apply(e); err != nil {
				// The error names the entry, which an operator may skip if no other member can have applied it.
				return &entryError{index: e.GetIndex(), soleVoter: l.soleVoter() && len(l.conf.Learners) == 0, err: err}
			}
		}

		l.confirmBarriers(ready.ReadStates)
		l.raft.Advance(ready)
		l.publishLeader()
	}
	return nil
}

// persist writes the snapshot, entries and hard state. A hard state that only advances the commit index is deferred to the next
// write, unless it commits a membership change, because a restart must not bring back the old voters.
func (l *loop) persist(ready *raft.Ready) error {
	if ready.HardState != nil {
		l.hard = ready.HardState
		if err := l.memory.SetHardState(l.hard); err != nil {
			return err
		}
	}

	if !raft.IsEmptySnap(ready.Snapshot) {
		if err := l.install(ready.Snapshot.GetMetadata()); err != nil {
			return err
		}
	} else if !ready.MustSync && !slices.ContainsFunc(ready.CommittedEntries, changesMembers) {
		return nil
	}
	return l.write(ready.Entries)
}

// write appends entries to the log, together with the latest hard state. It blocks, and a leader resigns if it hangs. It fails if
// the directory has been deleted.
func (l *loop) write(entries []*raftpb.Entry) error {
	done := l.watchDisk()
	defer done()
	l.node.writing.Store(new(time.Now()))
	defer l.node.writing.Store(nil)

	if err := l.store.append(l.hard, entries, l.lastIndex()); err != nil {
		return fmt.Errorf("write %d entries: %w", len(entries), err)
	}
	if err := l.store.removed(); err != nil {
		l.saveCopy() // The acknowledged changes no longer exist anywhere else.
		return err
	}

	for _, e := range entries {
		l.logBytes += int64(len(e.Data)) + payloadHeaderBytes
	}
	return l.memory.Append(entries)
}

// WriteDelay returns how long the write to the log that is in progress has taken so far, or 0.
func (n *Node) WriteDelay() time.Duration {
	if began := n.writing.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

func changesMembers(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal }

// setApplied advances the applied index. The first entry of a term proves that waiting proposals of earlier terms are lost.
func (l *loop) setApplied(index, term uint64) {
	if term > l.appliedTerm {
		l.resubmitBefore(term)
	}
	l.applied = index
	l.appliedTerm = term
	l.node.term.Store(term)
	l.node.metrics.Applied.Store(int64(index))
}

// apply carries out one committed entry, and answers its proposal if that was made on this node. An error means that the entry
// cannot be applied, and fails the node. A refused command is an ordinary result.
func (l *loop) apply(e *raftpb.Entry) error {
	l.setApplied(e.GetIndex(), e.GetTerm())
	if changesMembers(e) {
		return l.applyMembers(e)
	}
	if len(e.Data) == 0 {
		return nil // a new leader's first entry
	}

	number, id, command, err := parsePayload(e.Data)
	if err != nil {
		return err
	}
	if number == rosterMachine && len(l.roster.Members) > 0 {
		l.beginHash() // The roster has no commands, so its number marks an audit.
		return nil
	}

	machine := l.node.options.Machines[number]
	if machine == nil {
		return fmt.Errorf("unknown state machine %d", number)
	}
	result, err := applyCommand(machine, command)
	if err != nil {
		return fmt.Errorf("machine %d: %w", number, err)
	}
	if p := l.waiting[id]; p != nil {
		l.answer(p, answer{result: result})
	}
	return nil
}

// applyCommand turns a machine's panic into an error, so that the entry is named and can be skipped.
func applyCommand(machine Machine, command []byte) (result []byte, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("panic: %v\n%s", fault, debug.Stack())
		}
	}()
	return machine.Apply(command)
}

func (l *loop) soleVoter() bool {
	return slices.Equal(l.conf.GetVoters(), []uint64{l.self()}) && len(l.conf.GetVotersOutgoing()) == 0
}

func (l *loop) self() uint64 { return l.node.id.raftID() }

func (l *loop) clustered() bool { return l.node.options.Cluster != nil }

func (l *loop) lastIndex() uint64 {
	last, _ := l.memory.LastIndex() // never fails
	return last
}

func (l *loop) nextID() uint64 {
	l.lastID++
	return l.lastID
}
