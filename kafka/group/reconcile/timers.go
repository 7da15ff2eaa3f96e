package reconcile

import "time"

// Timer is what a member has time for.
type Timer uint8

// The timers of a member.
const (
	Session Timer = iota // to be heard of
	Revoke               // to give up partitions
	Join                 // to rejoin, for a classic member that was told to
	Sync                 // to sync after its join, for a classic member
	timerCount
)

// Timers are when the times of a group's members end. In the zero value none runs.
type Timers struct {
	members map[string]*[timerCount]time.Time // zero: does not run
	next    time.Time                         // no timer ends before it; zero: none runs
}

// Start starts a timer anew.
func (t *Timers) Start(member string, timer Timer, end time.Time) {
	if t.members == nil {
		t.members = map[string]*[timerCount]time.Time{}
	}
	if t.members[member] == nil {
		t.members[member] = new([timerCount]time.Time)
	}
	t.members[member][timer] = end
	if t.next.IsZero() || end.Before(t.next) {
		t.next = end
	}
}

// StartIfStopped starts a timer unless it runs.
func (t *Timers) StartIfStopped(member string, timer Timer, end time.Time) {
	if ends := t.members[member]; ends == nil || ends[timer].IsZero() {
		t.Start(member, timer, end)
	}
}

// Stop stops a timer.
func (t *Timers) Stop(member string, timer Timer) {
	if ends := t.members[member]; ends != nil {
		ends[timer] = time.Time{}
	}
}

// Forget stops all timers of a member.
func (t *Timers) Forget(member string) { delete(t.members, member) }

// Deadline is when Due must be called at the latest; false: no timer runs. It may be earlier than the end of any timer.
func (t *Timers) Deadline() (time.Time, bool) { return t.next, !t.next.IsZero() }

// Due returns the members whose time is up, in no order; the caller forgets them. It is cheap before the Deadline. Otherwise
// it looks at each member, which heartbeats postpone by a session timeout at a time.
func (t *Timers) Due(now time.Time) (late []string) {
	if t.next.IsZero() || now.Before(t.next) {
		return nil
	}
	t.next = time.Time{}
	for member, ends := range t.members {
		over := false
		for _, end := range ends {
			switch {
			case end.IsZero():
			case !end.After(now):
				over = true
			case t.next.IsZero() || end.Before(t.next):
				t.next = end
			}
		}
		if over {
			late = append(late, member)
		}
	}
	return late
}
