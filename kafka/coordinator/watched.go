package coordinator

import (
	"sync"
	"time"
)

const (
	// WatchedMax is how many groups without members have their lag followed, so that no scrape grows with all groups.
	WatchedMax = 20_000
	// rankingAge is how long a choice among more groups is reused.
	rankingAge = 10 * time.Second
)

// ranking caches the groups with the newest commits.
type ranking struct {
	mu      sync.Mutex
	ids     []string
	at      time.Time
	running sync.WaitGroup
	busy    bool
}

// RecentGroups returns the ids of up to WatchedMax groups, the one with the newest commit first. The caller must not modify the
// list. If there are more groups, it is that of an earlier call, or empty, and a new one is made in the background.
func (s *Service) RecentGroups() []string {
	r := &s.ranking
	if groups, _ := s.o.Groups.Sizes(); groups <= WatchedMax {
		return s.o.Groups.Recent(WatchedMax)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.busy && time.Since(r.at) > rankingAge && s.running.Err() == nil {
		r.busy = true
		r.running.Go(func() {
			ids := s.o.Groups.Recent(WatchedMax)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.ids, r.at, r.busy = ids, time.Now(), false
		})
	}
	return r.ids
}

// wait returns when the ranking of a stopped service has ended.
func (r *ranking) wait() {
	r.mu.Lock() // No ranking starts after this.
	r.ids = nil
	r.mu.Unlock()
	r.running.Wait()
}
