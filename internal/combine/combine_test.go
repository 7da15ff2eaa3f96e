package combine

import (
	"errors"
	"runtime"
	"sync"
	"testing"
)

func TestCallersThatWaitShareOneBatch(t *testing.T) {
	var c Group[int]
	var sizes []int
	var callers sync.WaitGroup
	failure := errors.New("second batch")
	queued := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.next == nil {
			return 0
		}
		return len(c.next.items)
	}
	err := c.Do(0, func(items []int) error {
		sizes = append(sizes, len(items))
		for i := range 5 {
			callers.Go(func() {
				if err := c.Do(i, func(items []int) error { sizes = append(sizes, len(items)); return failure }); !errors.Is(err, failure) {
					t.Errorf("caller %d got %v", i, err)
				}
			})
		}
		for queued() < 5 {
			runtime.Gosched()
		}
		return nil
	})
	callers.Wait()
	if err != nil || len(sizes) != 2 || sizes[0] != 1 || sizes[1] != 5 {
		t.Errorf("batches of %v, %v", sizes, err)
	}
}
