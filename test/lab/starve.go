package lab

import (
	"context"
	"sync"
	"time"

	"millrace/test/brokertest"
)

// Starve lets a node run for a twentieth of the time, as a CPU quota would.
func (l *Lab) Starve(n *brokertest.Node) (end func()) {
	return Intermittently(func() func() {
		n.Pause(l.T)
		return func() { n.Resume(l.T) }
	}, 380*time.Millisecond, 20*time.Millisecond)
}

// Intermittently holds a fault again and again, with rests between, until the returned function is called.
func Intermittently(inject func() (undo func()), hold, rest time.Duration) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	RepeatUntilDone(ctx, &running, rest, func() {
		defer inject()()
		time.Sleep(hold)
	})
	return func() {
		cancel()
		running.Wait()
	}
}
