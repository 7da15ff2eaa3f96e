package session

import "time"

const (
	// SaveInterval is the least time between saves that nothing waits for.
	SaveInterval = time.Second
	// IdleInterval is the same where only positions have moved.
	IdleInterval = 5 * time.Minute
)

// saves keeps one call to the coordinator in flight. Output that rests on a change of the session is gated: it waits
// until a save that began after the change is committed.
type saves struct {
	calling    bool // an acquire or save is in flight
	gated      bool // output waits for the next save
	committing bool // the save in flight was gated, so all output waits for it
	due        bool
	changed    bool
}

// Gate holds the output back until the session, as it is now, is stored.
func (c *Client[D]) Gate() { c.gated = c.gated || c.Persistent() }

// Withholds reports whether output must wait. If the connection closes meanwhile, that output is discarded.
func (c *Client[D]) Withholds() bool { return c.gated || c.committing }

// Touch notes a change that may be lost in a crash, and is saved within SaveInterval.
func (c *Client[D]) Touch() { c.changed = true }

// RequestSave makes a save due. It also finds out whether the connection still holds its session.
func (c *Client[D]) RequestSave() { c.due = true }

// Age makes a save due if the last is too long ago. moved reports whether the positions have changed since.
func (c *Client[D]) Age(sinceSave time.Duration, moved func() bool) {
	if c.Persistent() && (c.changed && sinceSave >= SaveInterval || sinceSave >= IdleInterval && moved()) {
		c.due = true
	}
}

// SaveIsDue reports whether to call BeginSave.
func (c *Client[D]) SaveIsDue() bool { return c.phase == Serving && !c.calling && (c.gated || c.due) }

// BeginSave reports whether the output so far waits for this save. If so, it may be sent after EndCall, even if later
// output is gated again by then.
func (c *Client[D]) BeginSave() (commitsOutput bool) {
	c.saves = saves{calling: true, committing: c.gated}
	return c.committing
}

// EndCall says that the coordinator has answered an acquire or a save. After a refusal, close the connection first.
func (c *Client[D]) EndCall() { c.calling, c.committing = false, false }
