package replica

import (
	"math"
	"time"
)

// gatherAfter is how long the load must have fitted half of fewer links before they are given up.
const gatherAfter = 10 * time.Second

// Stripes decides over how many links a follower spreads its pulls to one leader. One link needs the fewest frames and wake-ups, but
// it is served by one CPU on each side. The zero value has one link.
type Stripes struct {
	extra     int
	crowdedAt time.Duration // when the load last needed all of them
}

// Count returns the number of links.
func (s *Stripes) Count() int { return 1 + s.extra }

// Observe takes the recent load, in units of what one link should carry, and adds links at once, up to most. It removes them late.
func (s *Stripes) Observe(now time.Duration, load float64, most int) {
	links := func(load float64) int { return max(int(min(math.Ceil(load), float64(most))), 1) }
	if links(2*load) >= s.Count() {
		s.extra, s.crowdedAt = max(s.extra, links(load)-1), now
	} else if now-s.crowdedAt >= gatherAfter {
		s.extra, s.crowdedAt = links(2*load)-1, now
	}
}
