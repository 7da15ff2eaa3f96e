package tier

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitLastsWhileReadsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read atomic.Int64
		ctx, cancel := whileGrowing(t.Context(), time.Minute, read.Load)
		defer cancel()
		for range 100 {
			time.Sleep(59 * time.Second)
			read.Add(1)
		}
		if ctx.Err() != nil {
			t.Fatal("the wait has ended although reads went on")
		}
		time.Sleep(2 * time.Minute)
		if ctx.Err() == nil {
			t.Fatal("the wait goes on although nothing is read")
		}
	})
}
