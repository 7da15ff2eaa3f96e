package broker

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// starting is what /readyz says while the broker is not ready.
type starting struct {
	mu    sync.Mutex
	what  string // is being done
	since time.Time
	waits []func() error // what the stores wait for meanwhile
	peers error          // what it waits for from other nodes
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

// waitFor notes why the start waits for other nodes, and reports whether that is news.
func (s *starting) waitFor(reason error) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.peers = fmt.Sprint(reason) != fmt.Sprint(s.peers), reason
	return changed
}

// why returns what is done, and on further lines what that waits for.
func (s *starting) why() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	errs := []error{fmt.Errorf("%s since %s", s.what, s.since.UTC().Format(time.RFC3339)), s.peers}
	for _, waiting := range s.waits {
		errs = append(errs, waiting())
	}
	return errors.Join(errs...)
}
