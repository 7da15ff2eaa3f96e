package session

import "time"

const (
	// SaveInterval is the minimum time between saves that no output waits for.
	SaveInterval = time.Second
	// IdleInterval is the minimum time between saves when only read positions have changed.
	IdleInterval = 5 * time.Minute
)

// saves schedules the saves of a session, with at most one call to the coordinator in flight. Output that depends on a change
// of the session is gated: it waits until a save that began after the change is committed.
type saves struct {
	calling    bool // An acquire or a save is in flight.
	gated      bool // Output waits for the next save.
	committing bool // The save in flight was gated, so all output waits for it.
	due        bool
	changed    bool
}

// Gate holds back the output until the current state of a persistent session is stored.
func (c *Client[D]) Gate() { c.gated = c.gated || c.Persistent() }

// Withholds reports whether output must wait. If the connection closes meanwhile, that output is discarded.
func (c *Client[D]) Withholds() bool { return c.gated || c.committing }

// Touch records a change that may be lost in a crash. It is saved after about SaveInterval.
func (c *Client[D]) Touch() { c.changed = true }

// RequestSave makes a save due. A save also reveals whether the connection still holds its session.
func (c *Client[D]) RequestSave() { c.due = true }

// Age makes a save due if the last one was too long ago. moved reports whether the read positions have changed since then.
func (c *Client[D]) Age(sinceSave time.Duration, moved func() bool) {
	if c.Persistent() && (c.changed && sinceSave >= SaveInterval || sinceSave >= IdleInterval && moved()) {
		c.due = true
	}
}

// SaveIsDue reports whether to call BeginSave.
func (c *Client[D]) SaveIsDue() bool { return c.phase == Serving && !c.calling && (c.gated || c.due) }

// BeginSave starts a save, and reports whether the output so far waits for it. If so, that output may be sent after EndCall,
// even if later output is gated again by then.
func (c *Client[D]) BeginSave() (commitsOutput bool) {
	c.saves = saves{calling: true, committing: c.gated}
	return c.committing
}

// EndCall records that the coordinator has answered an acquire or a save. After a refusal, close the connection first.
func (c *Client[D]) EndCall() { c.calling, c.committing = false, false }
