// Package wallclock stands in for the clock of package time in a test build of the broker.
package wallclock

import (
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// offsetSeconds is shared with the test through a mapped file.
var offsetSeconds = func() *atomic.Int64 {
	file, err := os.Open(os.Getenv("WALLCLOCK_FILE"))
	if err != nil {
		return new(atomic.Int64)
	}
	defer file.Close()
	mapped, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return (*atomic.Int64)(unsafe.Pointer(&mapped[0]))
}()

// Now shifts the wall reading and keeps the monotonic one, as setting the system clock does. Time.Add would shift both.
func Now() time.Time {
	now, offset := time.Now(), offsetSeconds.Load()
	shifted := now
	*(*int64)(unsafe.Pointer(&shifted)) += offset << 30
	if shifted.Unix() != now.Unix()+offset || shifted.Sub(now) != 0 {
		panic("the layout of time.Time has changed")
	}
	return shifted
}

// Since is time.Since by the shifted clock.
func Since(t time.Time) time.Duration { return Now().Sub(t) }

// Until is time.Until by the shifted clock.
func Until(t time.Time) time.Duration { return t.Sub(Now()) }
