package datadir

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestChoreThatHangsCostsOneWaitAndEndsWithTheLastWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			c     chore
			owner sync.WaitGroup
			ran   []int
		)
		disk, began := make(chan struct{}), time.Now()
		for i := range 5 {
			c.start(&owner, func() {
				<-disk
				ran = append(ran, i)
			})
			c.await()
		}
		close(disk)
		owner.Wait()
		if waited := time.Since(began); waited != chorePatience || !slices.Equal(ran, []int{0, 4}) {
			t.Errorf("waited %v, and ran %v", waited, ran)
		}
	})
}
