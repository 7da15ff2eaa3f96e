package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/sleep"
	"millrace/node/rpc"
	"millrace/objstore"
)

// Ordinary requests may queue or hang for minutes, so probes of their own decide whether the store is in an outage.
const (
	probeAttempts = 3
	probeTimeout  = 5 * time.Second // of one request with its retries
	probePause    = 500 * time.Millisecond
	hungAfter     = 2 * probeTimeout // A probe has two requests.
)

var errHung = fmt.Errorf("%w: it has not answered for %v", objstore.ErrUnavailable, hungAfter)

// outageState says whether the store answers. Service.mu guards it.
type outageState struct {
	probing bool
	down    error // why the last probe has failed
	// vouched is set during an outage that began before this node's start, if another node knows that the cluster state is no old copy.
	vouched bool
}

// vouchQuery asks a node whether it trusts the store, and has no sign that it was emptied.
const vouchQuery rpc.Query[struct{}, bool] = "tier.mayevict"

func (s *Service) answerVouch(context.Context, struct{}) (bool, error) {
	store := s.storeState()
	vouches := store.Trusted() && !store.MaybeEmptied //rule: a node in doubt vouches for no other; off: store.Trusted()
	return vouches, nil
}

// storeState returns what this node knows of the store.
func (s *Service) storeState() copies.Store {
	store := copies.Store{Owned: s.writable() == nil, MaybeEmptied: s.o.Bucket != nil && s.o.Bucket.Doubt() != nil}
	s.locked(func() {
		store.Vouched = s.vouched
		store.Down = s.down != nil
	})
	return store
}

// unreached reports whether this node has yet to compare the cluster state with the store.
func (s *Service) unreached() bool {
	return s.o.Bucket != nil && !s.o.Bucket.Verified() && !s.o.Bucket.Superseded()
}

// anotherNodeVouches asks the live brokers in turn, and reports whether one vouches that the cluster state is no old copy. It blocks.
func (s *Service) anotherNodeVouches() bool {
	image := s.image()
	for _, b := range image.Brokers() {
		if b.NodeID == s.o.Config.NodeID || !image.Live(b.NodeID) {
			continue
		}
		if ok, err := vouchQuery.Ask(s.ctx, s.o.RPC, b.NodeID, struct{}{}); ok && err == nil {
			return true
		}
	}
	return false
}

// outage returns why the store is in an outage, or nil.
func (s *Service) outage() (err error) {
	if s.storeState().InOutage() {
		s.locked(func() { err = s.down })
	}
	return err
}

// suspectOutageLocked has the store probed in the background until it answers, and keeps s.down and s.vouched current meanwhile. The
// probes read the newest object of l's partition.
func (s *Service) suspectOutageLocked(l logView) {
	if s.probing || !l.tier.Holds() || s.o.Bucket == nil {
		return
	}
	s.probing = true
	id, head := l.id, l.tier.Head
	s.goLocked(func() {
		defer s.locked(func() { s.probing = false })
		var answer chan error // of the probe in progress
		for {
			if answer == nil {
				answer = s.startProbe(id, head)
			}
			err := errHung
			select {
			case err = <-answer:
				answer = nil
			case <-time.After(hungAfter):
			case <-s.ctx.Done():
			}
			if s.ctx.Err() != nil {
				return
			}

			vouched := err != nil && s.unreached() && (s.storeState().Trusted() || s.anotherNodeVouches())
			s.locked(func() {
				s.down = err
				s.vouched = vouched
			})
			if !sleep.For(s.ctx, probePause) || err == nil {
				return
			}
		}
	})
}

// startProbe runs a probe on a goroutine of its own, since a request to a hung mount ignores its context.
func (s *Service) startProbe(id model.ShardID, object tierformat.Ref) chan error {
	answer := make(chan error, 1)
	s.locked(func() { s.goLocked(func() { answer <- s.probe(s.ctx, id, object) }) })
	return answer
}

// probe returns nil if the store answers a listing and a read of the object, and otherwise why it counts as down. That the object or the
// whole bucket is missing is an answer. The listing begins after the newest known sequence, which keeps it short.
func (s *Service) probe(ctx context.Context, id model.ShardID, object tierformat.Ref) error {
	if s.o.Bucket == nil {
		return errNoStore
	}
	err := requireAnswer(ctx, func(ctx context.Context) error {
		_, err := listObjectsAfter(ctx, s.o.Bucket, id, max(object.Sequence, s.image().Tier(id).Sequence))
		return err
	})
	if err != nil {
		return err
	}
	return requireAnswer(ctx, func(ctx context.Context) error {
		_, err := getRange(ctx, s.o.Bucket, object.Name(id), 0, 1)
		return err
	})
}

// requireAnswer sends a request up to probeAttempts times, and returns nil if the store has answered, even with a refusal: a missing
// or damaged object is an answer, and so is any error that an emptied store could give, which denied access usually is. Otherwise it
// returns the last error.
func requireAnswer(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for attempt := 0; ; attempt++ {
		err := request(ctx)
		if err == nil || missingOrDamaged(err) || errors.Is(err, objstore.ErrMaybeEmptied) {
			return nil
		}
		if attempt+1 == probeAttempts || !sleep.For(ctx, backoff(attempt)) {
			return err
		}
	}
}
