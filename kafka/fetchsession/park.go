package fetchsession

import "slices"

// All methods in this file must be called under the session's lock.

// Park makes requests skip the given active partitions. watcher must wake each when it has news.
func (s *Session) Park(watcher any, partitions []*Partition) {
	if s.watcher != watcher {
		s.WakeAll()
	}
	s.watcher = watcher

	for _, p := range partitions {
		if p.parkedAt == 0 && !p.forgotten {
			s.parked = append(s.parked, p)
			p.parkedAt = int32(len(s.parked))
		}
	}
	s.order = slices.DeleteFunc(s.order, func(p *Partition) bool { return p.parkedAt != 0 })
}

// WatchedBy reports whether watcher has parked the partitions.
func (s *Session) WatchedBy(watcher any) bool { return s.watcher == watcher }

// Wake makes a parked partition active. It is served after those that already are.
func (s *Session) Wake(p *Partition) {
	if p.parkedAt == 0 {
		return
	}

	// The last parked partition, which may be p itself, takes the place of p.
	n := len(s.parked) - 1
	last := s.parked[n]
	s.parked[p.parkedAt-1] = last
	last.parkedAt = p.parkedAt
	s.parked[n] = nil
	s.parked = s.parked[:n]

	p.parkedAt = 0
	s.order = append(s.order, p)
}

// WakeAll makes all partitions active, and dismisses their watcher.
func (s *Session) WakeAll() {
	for _, p := range s.parked {
		p.parkedAt = 0
	}
	s.order = append(s.order, s.parked...)

	clear(s.parked)
	s.parked = s.parked[:0]
	s.watcher = nil
}
