package offline

import (
	"math/bits"

	"millrace/mqtt/stored"
)

// Stall detects that a connected persistent client has stopped acknowledging, for example behind a dead link. Such a
// client has no mailbox yet. Its next save therefore asks the coordinator for a Rescue of its deliveries, and from then
// on both sides refer to the copies. The zero Stall has observed nothing.
type Stall struct {
	oldest  stored.Position
	repeats uint // How many checks in a row have found the same oldest delivery again.
	due     bool
}

// Observe takes the position of the client's oldest delivery that needs a copy, at a periodic check. It reports whether
// the session should be saved now to ask for copies. The intervals between such requests double, in case the records
// cannot be copied.
func (s *Stall) Observe(oldest stored.Position) (save bool) {
	if s.oldest != oldest {
		*s = Stall{oldest: oldest}
		return false
	}
	s.repeats++
	save = bits.OnesCount(s.repeats) == 1
	s.due = s.due || save
	return save
}

// TakeDue reports whether the save that begins now should ask for copies, and clears the request.
func (s *Stall) TakeDue() bool {
	due := s.due
	s.due = false
	return due
}
