package replica

import (
	"math"
	"time"
)

const (
	// WindowMax is the most bytes that a link is given for one round trip, unless replica.fetch.max.bytes asks for more.
	WindowMax = 32 << 20
	// AnswerTimeMax is the longest that an answer above the usual size should take to be read, and to be sent. It is far below the
	// delay from which a follower counts as slow.
	AnswerTimeMax = 250 * time.Millisecond
	// windowLife is how long a measurement holds. A link that has carried little for so long may have become slower unnoticed.
	windowLife = 10 * time.Second
)

// Window follows how many bytes a link or a disk moves in a given time. It grows by doubling, since a frame that was already buffered
// seems to take no time, and it shrinks at once. The zero value has measured nothing.
type Window struct {
	bytes      int
	observedAt time.Duration
}

// Observe notes that moving some bytes took a time. aim is how long moving a whole window should take.
func (w *Window) Observe(now time.Duration, bytes int, took, aim time.Duration) {
	fitting := float64(bytes) * float64(min(aim, AnswerTimeMax)) / float64(max(took, 1))
	doubled := 2 * float64(max(w.Bytes(now), bytes))
	w.bytes = int(max(min(fitting, doubled, math.MaxInt32), 1))
	w.observedAt = now
}

// Bytes returns the size of the window, or 0 if there is no recent measurement.
func (w *Window) Bytes(now time.Duration) int {
	if now-w.observedAt > windowLife {
		return 0
	}
	return w.bytes
}
