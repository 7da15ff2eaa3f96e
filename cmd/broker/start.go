package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/internal/sleep"
)

const (
	firstWaitReport = 5 * time.Second
	waitReportEvery = 10 * time.Second
)

// starting holds the progress that /readyz reports while the broker is not ready.
type starting struct {
	mu    sync.Mutex
	what  string // The current stage.
	since time.Time
	waits []func() error // Each returns why a data directory or the Raft log is blocked, or nil.
	peers error          // Why the start waits for other nodes, or nil.
}

func (s *starting) stage(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.what, s.since = what, time.Now()
}

func (s *starting) watch(waiting func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits = append(s.waits, waiting)
}

// waitFor records why the start waits for other nodes, and reports whether the reason has changed.
func (s *starting) waitFor(reason error) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.peers = fmt.Sprint(reason) != fmt.Sprint(s.peers), reason
	return changed
}

// waitFor publishes why the start waits for other nodes, or nil.
func (b *Broker) waitFor(reason error) {
	if b.start.waitFor(reason) && b.program.OnWait != nil {
		b.program.OnWait(reason)
	}
}

// explainWait says why a step of the start takes long, in /readyz, to the service manager and in the log, until end is called.
func (b *Broker) explainWait(why func() error) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var explaining sync.WaitGroup
	explaining.Go(func() {
		for pause := firstWaitReport; sleep.For(ctx, pause); pause = waitReportEvery {
			if reason := why(); reason != nil {
				b.waitFor(reason)
				b.log.Warn("start waits for other nodes", "reason", reason)
			}
		}
		b.waitFor(nil)
	})
	return func() {
		cancel()
		explaining.Wait()
	}
}

// whyUnconfirmed explains a start that waits for a change of the cluster state.
func (b *Broker) whyUnconfirmed() error {
	if b.meta.Waiting() != nil {
		return nil // The cause is this node's disk, which is reported by itself.
	}
	if leader, ok := b.meta.Leader(); ok {
		return fmt.Errorf("the controller, node %d, has not confirmed this broker yet: see its log and `millrace cluster status`", leader)
	}
	return errors.New("no contact with a controller: a majority of the voters must be running and reachable")
}

// why returns the current stage and, on further lines, what it is waiting for.
func (s *starting) why() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	errs := []error{fmt.Errorf("%s since %s", s.what, s.since.UTC().Format(time.RFC3339)), s.peers}
	for _, waiting := range s.waits {
		errs = append(errs, waiting())
	}
	return errors.Join(errs...)
}
