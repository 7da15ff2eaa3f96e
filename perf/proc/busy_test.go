package proc

import (
	"os"
	"strconv"
	"testing"
	"time"
)

func TestIdleTime(t *testing.T) {
	const stat = "cpu  9 9 9 999 99 0\ncpu0 1 2 3 100 10 0\ncpu1 1 2 3 200 20 0\ncpu10 1 2 3 400 40 0\nintr 1 2 3 4 5 6\n\n"
	if got := idleTime(stat, []int{0, 10}); got != 5500*time.Millisecond {
		t.Error(got)
	}
}

func TestThreads(t *testing.T) {
	if first := Threads(os.Getpid())[strconv.Itoa(os.Getpid())]; first.Name != "proc.test" {
		t.Errorf("%+v", first)
	}
	if gone := Threads(1 << 30); len(gone) != 0 {
		t.Errorf("%+v", gone)
	}
}
