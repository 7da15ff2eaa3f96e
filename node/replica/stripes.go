package replica

import (
	"math"
	"time"
)

// gatherAfter is how long fewer links must have sufficed for twice the load before the others are given up.
const gatherAfter = 10 * time.Second

// Stripes decides over how many links a follower spreads its pulls to one leader. One link needs the fewest frames and wake-ups, but
// it is served by one CPU on each side. The zero value has one link.
type Stripes struct {
	extra    int           // the links beyond the first
	neededAt time.Duration // when the load last needed all links
}

// Count returns the number of links.
func (s *Stripes) Count() int { return 1 + s.extra }

// Observe takes the recent load, in units of what one link should carry, and adds links at once, up to most. It removes them late.
func (s *Stripes) Observe(now time.Duration, load float64, most int) {
	links := func(load float64) int { return max(int(min(math.Ceil(load), float64(most))), 1) }
	withHeadroom := links(2 * load)

	if withHeadroom >= s.Count() {
		s.extra = max(s.extra, links(load)-1)
		s.neededAt = now
	} else if now-s.neededAt >= gatherAfter {
		s.extra = withHeadroom - 1
		s.neededAt = now
	}
}

// lightDivisor is how much less than the busiest topic of a leader a light one gets.
const lightDivisor = 16

// HeavyTopics decides which topics a follower pulls over links of their own. While the frames from a leader are full, records queue in its
// sender, in both kernels and at the follower's writers, and only another link leads past all of those. The heavy topics move, because
// a partition can change links only after an answer, which a light one may not get for long. The zero value has seen no full frame.
type HeavyTopics struct {
	until time.Duration
}

// Observe takes whether a frame was full since the last call.
func (h *HeavyTopics) Observe(now time.Duration, full bool) {
	if full {
		h.until = now + gatherAfter
	}
}

// Heavy reports whether a topic with some recent load moves, given the least and the most of the leader's topics. None moves unless
// one stays, since a new link begins slowly.
func (h *HeavyTopics) Heavy(now time.Duration, load, least, most int64) bool {
	light := most / lightDivisor
	return now < h.until && load > light && least <= light
}
