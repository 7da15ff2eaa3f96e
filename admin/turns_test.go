package admin

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestUserHasTwoRequestsRunningAndSomeWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns userTurns
		served, refused := make(chan time.Duration, 20), make(chan time.Duration, 20)
		began := time.Now()
		ask := func(user string) {
			free, err := turns.take(context.Background(), user)
			if err != nil {
				refused <- time.Since(began)
				return
			}
			served <- time.Since(began)
			time.Sleep(3 * time.Second)
			free()
		}
		for range 12 {
			go ask("greedy")
		}
		go ask("other")
		if synctest.Wait(); len(served) != userAsksMax+1 || len(refused) != 12-userAsksMax-userWaitingMax {
			t.Errorf("at once %d are served and %d refused", len(served), len(refused))
		}
		time.Sleep(time.Minute)
		if synctest.Wait(); len(served) != 2*userAsksMax+1 || len(served)+len(refused) != 13 || len(turns.of) > 0 {
			t.Errorf("%d were served and %d refused, and %d users are left", len(served), len(refused), len(turns.of))
		}
	})
}
