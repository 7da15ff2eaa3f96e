package delivery

import (
	"context"
	"strings"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/queue"
	"millrace/node/rpc"
)

// statusTimeout bounds the wait for a leader.
const statusTimeout = 4 * time.Second

// Ref names a share-partition.
type Ref struct {
	Group string
	ID    model.ShardID
}

// statusRequest asks a leader for a share-partition. The field names are part of the protocol between nodes.
type statusRequest struct {
	Group string
	ID    model.ShardID
	// Wait is how long the leader may wait for the state to load; 0 means half of statusTimeout. It is shorter than the
	// caller's timeout, so that one share-partition that cannot load does not make the answers for all others time out.
	Wait time.Duration
}

// Status is a share-partition as its leader sees it. The field names are part of the protocol between nodes.
type Status struct {
	// Unknown says that the leader did not answer or cannot load the state. Only Problem is set then.
	Unknown bool
	Problem string // A problem for an operator to look into, or empty.

	Start       int64 // The oldest unfinished offset if Lag is positive. Both are -1 if the group lacks the partition.
	Lag         int64
	LeaderEpoch int32
	Unfetched   bool // Whether nothing was fetched yet, so Start is where the first fetch would begin.

	Locked      int64
	Retrying    int64 // released, and not acquired again yet
	DeadLetters int64 // Records whose dead letters are not written yet.

	Holder     string // the member that has the record at Start, if any
	Deliveries int16  // The delivery count of that record.
}

var statusCall = rpc.Method[[]statusRequest, []Status]{Name: "share.status"}

// Describe gets the status of share-partitions from their leaders. It blocks for a few seconds at most.
func (s *Service) Describe(ctx context.Context, refs []Ref) []Status {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	n, all := s.o.Node, make([]Status, len(refs))
	image, byLeader := n.Image(), map[int32][]int{}
	for i, ref := range refs {
		all[i] = Status{Unknown: true, Problem: "the partition's leader does not answer"}
		if _, p := image.Partition(ref.ID); p != nil && p.Leader != cluster.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], i)
		}
	}
	deadline, _ := ctx.Deadline()
	wait := max(time.Until(deadline)/2, time.Millisecond)
	var calls sync.WaitGroup
	for leader, indexes := range byLeader {
		calls.Go(func() {
			asked := make([]statusRequest, len(indexes))
			for j, i := range indexes {
				asked[j] = statusRequest{refs[i].Group, refs[i].ID, wait}
			}
			if answers, err := statusCall.Await(ctx, n.RPC, rpc.Node(leader), asked); err == nil && len(answers) == len(asked) {
				for j, i := range indexes {
					all[i] = answers[j]
				}
			}
		})
	}
	calls.Wait()
	return all
}

func (s *Service) localStatus(ctx context.Context, refs []statusRequest) ([]Status, error) {
	wait := statusTimeout / 2
	if len(refs) > 0 && refs[0].Wait > 0 {
		wait = min(wait, refs[0].Wait)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	n := s.o.Node
	if n.Clustered() && !n.CutOff() {
		_ = n.Raft.Barrier(ctx) // Without the barrier, a recent reset might not be visible.
	}
	lookup, all, partitions := n.Lookup(), make([]Status, len(refs)), make([]*Partition, len(refs))
	for i, ref := range refs {
		var err error
		partitions[i], err = s.open(&lookup, ref.Group, ref.ID)
		if err == ErrUnassigned {
			all[i] = Status{Start: -1, Lag: -1}
		} else if err != nil {
			all[i] = Status{Unknown: true, Problem: err.Error()}
		}
	}
	for i, p := range partitions {
		if p != nil {
			select {
			case <-p.attempted:
			case <-ctx.Done():
			}
			all[i] = p.status()
		}
	}
	return all, nil
}

func (p *Partition) status() Status {
	defer p.unlock()
	switch {
	case p.lock():
	case p.dropped:
		return Status{Unknown: true, Problem: node.ErrNotLeader.Error()}
	case p.problem == "":
		return Status{Unknown: true, Problem: "its state is being loaded from " + node.ShareStateTopic}
	default:
		return Status{Unknown: true, Problem: p.problem}
	}
	state, w := p.logState(), p.window
	w.Trim(state.LogStart)
	counts := w.Counts()
	holder, deliveries := w.Oldest()
	problem := p.problem
	if w.Paused() {
		const paused = "delivery of new records is paused until fewer records wait for a dead letter, " +
			"a retry (millrace.share.retry.backoff.ms) or a member"
		problem = strings.TrimPrefix(problem+"; "+paused, "; ")
	}
	return Status{
		Problem: problem, Start: w.Start(), Lag: w.Lag(state.HighWatermark), LeaderEpoch: p.found.LeaderEpoch,
		Locked: counts.Locked, Retrying: counts.Retrying, DeadLetters: counts.Archiving,
		Holder: holder, Deliveries: deliveries, Unfetched: !p.begun,
	}
}

// Totals holds metrics summed over all share-partitions and sessions of this node.
type Totals struct {
	queue.Tally
	Locks, DeadLetters, Sessions, Loaded int64
}

// Totals returns the current totals. It locks every share-partition in turn.
func (s *Service) Totals() Totals {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := Totals{Tally: s.retired, Sessions: s.slots.open()}
	for _, partitions := range s.byShard {
		t.Loaded += int64(len(partitions))
		for _, p := range partitions {
			p.mu.Lock()
			if p.window != nil {
				t.Add(p.window.Tally)
				t.Locks, t.DeadLetters = t.Locks+p.window.Counts().Locked, t.DeadLetters+p.window.Counts().Archiving
			}
			p.mu.Unlock()
		}
	}
	return t
}

// WriteMicros returns the histogram of state write latencies.
func (s *Service) WriteMicros() *engine.Histogram { return &s.writeMicros }
