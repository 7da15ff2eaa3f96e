package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/setaside"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

const (
	sweepEvery = time.Second
	// sweepRetryMax spaces out the comparisons of files that stay. The log start may pass them, or a repair may succeed.
	sweepRetryMax = time.Hour
	// keptAfter is how long a repair may take before the files that it needs are reported as the only copy.
	keptAfter = 5 * time.Second
	// measureEvery is how often the size of what is set aside is measured while the number of logs stays the same.
	measureEvery = 5 * time.Second
)

// verifyQuery asks an in-sync replica to read records from its disk, so that another copy of them may go.
const verifyQuery rpc.Query[verifyRequest, copies.Verification] = "verify"

type verifyRequest struct {
	Topic     model.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	From      int64         `json:"from"`
	End       int64         `json:"end"`
}

func (m *Service) verify(_ context.Context, r verifyRequest) (copies.Verification, error) {
	id := model.ShardID{Topic: r.Topic, Partition: r.Partition}
	shard := m.o.Shard(id)
	if _, p := m.o.Image().Partition(id); shard == nil || !m.inSync(p) {
		return copies.Verification{}, fmt.Errorf("broker %d has no in-sync replica of %s", m.o.NodeID, id)
	}
	return shard.VerifyCopy(r.From, r.End)
}

// inSync reports whether this broker is in the ISR of a partition, which may be nil. Until the broker has registered, the ISR speaks of
// its previous run, whose records recovery may have cut off.
func (m *Service) inSync(p *cluster.Partition) bool {
	registered := m.o.Registered() //rule: the ISR of a previous run lets no copy go; off: true
	return registered && p != nil && slices.Contains(p.ISR, m.o.NodeID)
}

// sweeper removes what one data directory has set aside: moved and damaged logs, and the segments that recovery has cut off.
// Verifying a large log takes long, so it does not share the worker's goroutine.
type sweeper struct {
	*Service
	store *engine.Store
	found chan struct{}

	bytes        atomic.Int64 // of all that is set aside
	measured     time.Time
	measuredLogs int

	mu   sync.Mutex // only the goroutine changes kept
	kept map[setaside.Log]kept
}

// kept is the history of files that could not be removed. Those that recovery has cut off have no Dir.
type kept struct {
	since, retry time.Time
	err          error
	named        bool // in a warning
}

func (s *sweeper) run() {
	for timer := time.NewTimer(sweepEvery); ; {
		select {
		case <-timer.C:
		case <-s.found:
		case <-s.ctx.Done():
			return
		}
		if s.sweep() {
			timer.Reset(sweepEvery)
		}
	}
}

// sweep removes what it can, and reports whether anything may be left.
func (s *sweeper) sweep() bool {
	s.measure()
	all := s.store.SetAside().Logs()
	for _, id := range s.store.WithCutTails() {
		all = append(all, setaside.Log{ID: id})
	}
	left, silent := map[setaside.Log]kept{}, map[int32]error{}
	for _, l := range all {
		left[l] = s.try(l, s.kept[l], silent)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = left
	return len(all) > 0 || s.bytes.Load() > 0
}

func (s *sweeper) measure() {
	if logs := len(s.store.SetAside().Logs()); logs != s.measuredLogs || time.Since(s.measured) >= measureEvery {
		s.bytes.Store(s.store.SetAside().Bytes())
		s.measured = time.Now()
		s.measuredLogs = logs
	}
}

func (s *sweeper) try(l setaside.Log, k kept, silent map[int32]error) kept {
	image := s.o.Image()
	_, p := image.Partition(l.ID)
	hurried := l.Moved() && s.store.Full() && !errors.Is(k.err, setaside.ErrOnlyCopy)
	switch {
	case s.ctx.Err() != nil:
		return k
	case l.Dir != "" && (p == nil && slices.Contains(image.Deleted(), l.ID.Topic) || !k.since.IsZero() && s.store.SetAside().Deleted(l)):
		k.err = s.store.SetAside().Delete(l)
	case l.Foreign(): // It goes only with its topic, or by the hand of the operator.
	case p == nil || (time.Now().Before(k.retry) && !hurried):
		return k
	case l.Moved() || l.Dir != "" && !slices.Contains(p.Replicas, s.o.NodeID):
		k.err = s.store.SetAside().Discard(s.ctx, l, s.verifiers(image, l.ID, p, silent))
	case s.replacementOf(l.ID) == nil || s.o.CatchUp(s.ctx) != nil:
		return k
	default:
		k.err = s.discardReplaced(l)
	}
	if k.since.IsZero() {
		k.since = time.Now()
	}
	age, retryMax := time.Since(k.since), retryMax
	if errors.Is(k.err, setaside.ErrOnlyCopy) {
		retryMax = sweepRetryMax
	}
	k.retry = time.Now().Add(min(age/4, retryMax))
	if errors.Is(k.err, setaside.ErrOnlyCopy) && !k.named && age >= keptAfter {
		k.named = true
		s.o.Logger.Warn("segments that were set aside are kept: save the records that you need, then delete the files",
			"shard", l.ID.String(), "err", k.err)
	} else if k.err != nil {
		s.o.Logger.Debug("segments stay set aside", "shard", l.ID.String(), "err", k.err)
	}
	return k
}

// verifiers lists the in-sync replicas of a partition. silent holds the brokers that are not waited for again in this sweep.
func (s *sweeper) verifiers(image *cluster.Image, id model.ShardID, p *cluster.Partition, silent map[int32]error) (all []copies.Verifier) {
	// An outage of the object store must hold up neither writes nor the removal of this node.
	urgent := s.store.Full() || s.store.Shortfall() > 0 || !slices.Contains(p.Replicas, s.o.NodeID)
	for _, peer := range slices.Backward(p.ISR) { // The newest has no old rot, and is least likely to lead.
		if !image.Live(peer) {
			continue
		}
		replica := func(from, end int64) (v copies.Verification, err error) {
			if err = silent[peer]; err == nil {
				v, err = verifyQuery.Ask(s.ctx, s.o.RPC, peer, verifyRequest{id.Topic, id.Partition, from, end})
			}
			if errors.Is(err, context.DeadlineExceeded) {
				silent[peer] = err
			}
			return v, err
		}
		all = append(all, s.o.WithEvicted(s.ctx, id, replica, urgent))
	}
	return all
}

// discardReplaced compares files with the log that has taken their place on this broker.
func (s *sweeper) discardReplaced(l setaside.Log) error {
	switch shard := s.replacementOf(l.ID); {
	case shard == nil:
		return nil
	case l.Dir == "":
		return shard.DiscardCutTails(s.ctx)
	default:
		return s.store.SetAside().Discard(s.ctx, l, []copies.Verifier{shard.VerifyCopy})
	}
}

// replacementOf returns the local replica if it is in sync with others. One that is alone in the ISR may have been elected with an
// empty log.
func (s *sweeper) replacementOf(id model.ShardID) *engine.Shard {
	image := s.o.Image()
	topic, p := image.Partition(id)
	if !s.inSync(p) || len(p.ISR) < 2 || p.UnderMinISR(image.MinISR(topic)) {
		return nil
	}
	return s.o.Shard(id)
}

// why returns the reason why a log is still there, if an attempt has failed.
func (s *sweeper) why(l setaside.Log) kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept[l]
}
