package broker

import (
	"errors"
	"fmt"
	"sync"
	"time"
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
