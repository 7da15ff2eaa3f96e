package volume

import (
	"testing"
	"time"
)

func TestDeviceHoldsBothLimits(t *testing.T) {
	for bytes, want := range map[int]time.Duration{4096: time.Second, 250_000: 4 * time.Second} {
		d, now := &device{speed: Speed{BytesPerSecond: 125e6, IOPS: 2000}}, time.Now()
		var end time.Time
		for range 2000 {
			end = d.book(now, bytes)
		}
		if took := end.Sub(now) + creditMax; (took - want).Abs() > time.Millisecond {
			t.Errorf("2,000 requests of %d bytes take %v, want %v", bytes, took, want)
		}
	}
}
