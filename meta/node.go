package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio/lsm"
)

// The invariants are in doc.go.

const (
	// proposalsQueued limits the proposals queued for the loop; further ones block in Propose.
	proposalsQueued = 4096
	// eventsQueued limits the messages and requests queued for the loop.
	eventsQueued = 256
	// reserveBytes is the free disk space below which new proposals are refused. It is kept for proposals already accepted,
	// which can no longer be refused and would have to wait.
	reserveBytes = 1 << 20
)

// Node is this process's member of the group. All methods are safe for concurrent use.
type Node struct {
	options    Options
	writing    atomic.Pointer[time.Time] // When the log write in progress began, or nil.
	fence      *lsm.Fence                // Wraps the store's files; frozen exactly when the node has failed.
	id         identity
	store      *store            // Other goroutines than the loop use it only for snapshots.
	machines   map[uint8]Machine // Including the roster.
	receiving  chan struct{}     // Holds a token while a snapshot is being received.
	events     chan func(*loop)  // run by the loop
	proposals  chan *proposal
	stop       chan struct{}
	stopOnce   sync.Once
	failed     chan struct{} // closed by the first failure
	done       chan struct{} // closed when the loop has ended
	members    atomic.Pointer[Membership]
	removed    chan struct{}
	removeOnce sync.Once
	term       atomic.Uint64 // term of the last applied entry
	metrics    Metrics
	found      uint64 // index of the last entry in the log at startup
	foundTerm  uint64 // term of the entry at found
	closeErr   error  // written before done is closed

	view       atomic.Pointer[view]
	viewMu     sync.Mutex    // serializes writers of view
	resigned   atomic.Uint64 // a term in which this node no longer acts as leader
	challenged atomic.Uint64 // the last term whose leader this node has tried to replace for being slow

	majorityDown atomic.Bool
	awaitsVoters atomic.Bool
}

// proposal is a command in flight. Its answer channel is buffered for the single answer.
type proposal struct {
	machine uint8
	command []byte
	fenced  bool // The command is valid only in the term below.
	term    uint64
	answer  chan answer
	ctx     context.Context

	id      uint64
	sentIn  uint64 // the only term in which it can enter the log; 0 if not sent yet
	retryAt int64  // tick at which it is forwarded again
}

type answer struct {
	result []byte
	err    error
}

// Open opens or creates the directory and restores the machines from the snapshot and the log. When it returns, a single voter
// is the leader and has applied its whole log. ErrInUse, ErrIdentity and ErrDamaged identify the failures that an operator can
// fix.
func Open(ctx context.Context, o Options) (*Node, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}

	n := &Node{
		options:   o,
		proposals: make(chan *proposal, proposalsQueued),
		events:    make(chan func(*loop), eventsQueued),
		receiving: make(chan struct{}, 1),
		removed:   make(chan struct{}),
		stop:      make(chan struct{}),
		failed:    make(chan struct{}),
		done:      make(chan struct{}),
	}
	n.view.Store(&view{changed: make(chan struct{})})
	n.members.Store(&Membership{changed: make(chan struct{})})
	n.fence = lsm.NewFence(o.FS, o.Logger, "log of the cluster state", n.onFreeze)
	if o.Watch != nil {
		o.Watch(n.Waiting)
	}

	opened := make(chan error, 1)
	go n.run(opened)
	var err error
	select {
	case err = <-opened:
		if err == nil {
			return n, nil
		}
		err = cmp.Or(n.Failed(), err)
	case <-ctx.Done():
		err = context.Cause(ctx)
	}

	_ = n.Close()
	err = o.advise(err)
	var entry *entryError
	if errors.As(err, &entry) {
		err = fmt.Errorf("%w; %s", err, entry.advice(o.FS.PathDir(o.Dir)))
	}
	return nil, fmt.Errorf("open meta node: %w", err)
}

// Propose replicates a command and returns the machine's result. It blocks until the command is applied on this node and,
// with Options.Sync, is on disk. A follower forwards the command, waiting for a leader if necessary. A command is never
// applied twice.
//
// After ErrTooLarge or ErrShort, the command was not applied. After ErrUnknownOutcome, ErrClosed, ErrFailed or the cause
// of ctx, it may or may not have been. command must not be modified before Propose returns, nor after an error.
func (n *Node) Propose(ctx context.Context, machine uint8, command []byte) ([]byte, error) {
	return n.propose(ctx, &proposal{machine: machine, command: command})
}

// ProposeIn is like Propose, for a component that runs only on the leader, such as a coordinator, and whose commands depend on
// state that it loaded in a given term (see Term). The command enters the log in that term or not at all. In any other term the
// error is ErrNotLeader, even if this node is the leader again.
func (n *Node) ProposeIn(ctx context.Context, term uint64, machine uint8, command []byte) ([]byte, error) {
	return n.propose(ctx, &proposal{machine: machine, command: command, fenced: true, term: term})
}

// Term returns the term of the last applied entry, so the machines reflect everything from earlier terms. A caller of ProposeIn
// reads it before loading its state.
func (n *Node) Term() uint64 { return n.term.Load() }

// propose queues p for the loop and waits for its answer. It blocks while the queue is full.
func (n *Node) propose(ctx context.Context, p *proposal) ([]byte, error) {
	if len(p.command) > CommandBytesMax {
		return nil, fmt.Errorf("propose %d bytes: %w (%d at most)", len(p.command), ErrTooLarge, CommandBytesMax)
	}
	if n.options.Machines[p.machine] == nil {
		return nil, fmt.Errorf("propose: there is no machine %d", p.machine)
	}
	if err := errors.Join(n.ended(), n.admits()); err != nil {
		return nil, err
	}

	p.ctx = ctx
	p.answer = make(chan answer, 1)
	n.metrics.Waiting.Add(1)
	defer n.metrics.Waiting.Add(-1)
	select {
	case n.proposals <- p:
	case <-n.failed:
		return nil, n.ended()
	case <-n.done:
		return nil, n.ended()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	return n.await(ctx, p)
}

// await waits for a proposal's answer. It watches the leadership itself, since the loop may hang in a write. Only a proposal of
// ProposeIn fails when the leadership is lost. Giving up does not withdraw a command that is in the log.
func (n *Node) await(ctx context.Context, p *proposal) (result []byte, err error) {
	for err == nil {
		var changed <-chan struct{}
		v := n.view.Load()
		if p.fenced && n.options.Cluster != nil {
			changed = v.changed
			if v.leadingIn != p.term {
				err = cmp.Or(n.ended(), errNotLeaderIn(p.term))
				break
			}
		}

		select {
		case a := <-p.answer:
			return a.result, a.err
		case <-changed:
		case <-n.failed:
			return nil, n.ended()
		case <-n.done:
			err = n.ended()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}

	select {
	case a := <-p.answer: // The answer arrived just before the error.
		return a.result, a.err
	default:
		return nil, err
	}
}

// post queues event to run on the loop.
func (n *Node) post(ctx context.Context, event func(*loop)) error {
	select {
	case n.events <- event:
		return nil
	case <-n.failed:
		return n.ended()
	case <-n.stop:
		return ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// receive waits for a value from the channel, and gives up if the node stops or fails or ctx is done.
func receive[T any](ctx context.Context, n *Node, from <-chan T) (value T, err error) {
	select {
	case value = <-from:
	case <-n.failed:
		err = n.ended()
	case <-n.stop:
		err = ErrClosed
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return value, err
}

// admits is like Waiting, except that a node in a cluster may use its disk reserve, because it needs to propose commands to
// hand its partitions over.
func (n *Node) admits() error {
	if len(n.Members()) > 1 && n.fence.Waiting() == nil {
		return nil
	}
	return n.Waiting()
}

// Waiting returns nil if proposals are being accepted, and otherwise an ErrShort with the reason: the log is blocked on a
// resource that the host is short of, or the disk is nearly full. It does not block.
func (n *Node) Waiting() error {
	if err := n.fence.Waiting(); err != nil {
		return fmt.Errorf("%w: %w", ErrShort, err)
	}
	if usage, err := n.options.FS.GetDiskUsage(n.options.Dir); err == nil && usage.AvailBytes < reserveBytes {
		return fmt.Errorf("%w: %d bytes are free in %s", ErrShort, usage.AvailBytes, n.options.Dir)
	}
	return nil
}

// ended returns ErrFailed or ErrClosed if the node has permanently stopped accepting proposals, and otherwise nil.
func (n *Node) ended() error {
	if err := n.Failed(); err != nil {
		return fmt.Errorf("%w: %w", ErrFailed, err)
	}
	select {
	case <-n.done:
		return ErrClosed
	default:
		return nil
	}
}

// ClusterID returns the cluster's id, a uuid in 22 characters of base64.
func (n *Node) ClusterID() string { return n.id.clusterID }

// Identity returns the cluster and node that the directory belongs to.
func (n *Node) Identity() Identity { return n.id.public() }

// NodeID returns this node's id.
func (n *Node) NodeID() int32 { return n.options.NodeID }

// Failed returns the error that failed the node, or nil.
func (n *Node) Failed() error { return n.fence.Failed() }

// FailedSignal returns a channel that is closed when the node fails; see Failed.
func (n *Node) FailedSignal() <-chan struct{} { return n.failed }

// Metrics returns the node's counters.
func (n *Node) Metrics() *Metrics { return &n.metrics }

// GiveUp makes writes that are waiting for disk space fail, which fails the node. It is the first step of a shutdown.
func (n *Node) GiveUp() { n.fence.GiveUp() }

// Close answers pending proposals with ErrClosed, closes the store and returns its error. A node that has failed is closed
// without writing and without an error. Either way the directory can be opened again when Close returns.
func (n *Node) Close() error {
	n.stopOnce.Do(func() { close(n.stop) })
	n.GiveUp()
	<-n.done
	return n.closeErr
}

// onFreeze announces the node's failure.
func (n *Node) onFreeze(err error) {
	n.publish(leadership{})
	close(n.failed)
	n.options.Logger.Error("meta node failed, no more changes of cluster state", "err", err)
}
