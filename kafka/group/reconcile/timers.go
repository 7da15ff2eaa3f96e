package reconcile

import "time"

// Timer identifies one of a member's timeouts.
type Timer uint8

// The timers of a member.
const (
	Session Timer = iota // Time to send the next heartbeat.
	Revoke               // Time to revoke partitions.
	Join                 // Time for a classic member to rejoin after being told to.
	Sync                 // Time for a classic member to send SyncGroup after joining.
	timerCount
)

// Timers holds the deadlines of a group's members. The zero value has no running timers.
type Timers struct {
	members map[string]*[timerCount]time.Time // A zero time means that the timer is stopped.
	next    time.Time                         // A lower bound of all deadlines, or zero if no timer is running.
}

// Start starts or restarts a timer.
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

// Deadline returns when Due must next be called, or false if no timer is running. It may be earlier than the first expiry.
func (t *Timers) Deadline() (time.Time, bool) { return t.next, !t.next.IsZero() }

// Due returns the members that have timed out, in no order; the caller must Forget them. It is cheap before the Deadline. After
// that it scans all members, which in a group with regular heartbeats happens about once per session timeout.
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
