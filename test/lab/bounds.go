package lab

import "time"

// BeyondSession is long enough for a silent node to be fenced.
const BeyondSession = 4 * time.Second

// Probation is how long a node that was slow does not count as a healthy alternative.
const Probation = 10 * time.Second

const (
	// PauseMax is the longest that a masked fault may stall a client, however long the fault lasts.
	PauseMax = 10 * time.Second
	// ResumeMax is how long a client may stay stalled after any other fault ends. librdkafka waits up to 10 s between
	// connections.
	ResumeMax = 30 * time.Second
	// VanishedMax replaces ResumeMax if a broker's address is gone. Java remembers it for 30 s.
	VanishedMax = ResumeMax + 30*time.Second
)
