package broker

import (
	"testing"
	"time"

	"go.uber.org/goleak"
)

// wantNoLeakedGoroutines fails the test if a goroutine that it or a parallel subtest started outlives it.
func wantNoLeakedGoroutines(t *testing.T) {
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() {
		err := goleak.Find(before)
		for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); {
			err = goleak.Find(before)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
