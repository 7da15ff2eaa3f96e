package probe

import (
	"maps"
	"time"
)

// Grace is how long a timer that finds work waits for the event that may be on its way.
const Grace = time.Millisecond

var timers = map[string]int{}

// Timer is called where the named timer or sweep finds work that an event should have announced. sim/timers.go inserts the calls.
func Timer(name string) { timers[name]++ }

// Timers returns how often each timer has found such work.
func Timers() map[string]int { return maps.Clone(timers) }
