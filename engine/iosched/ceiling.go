package iosched

import (
	"math"
	"time"
)

const (
	ceilingInterval = 500 * time.Millisecond
	// While the ceiling sinks, writers get all but 1/ceilingDescent of the disk's speed.
	ceilingDescent = 10
)

// Ceiling finds the amount of dirty pages above which busy writers are to wait. A burst may fill the page cache, so there is no ceiling
// while that amount grows or drains. Once it stands still although writeback is behind and has the disk to itself, the kernel is
// throttling, and the ceiling takes over. The zero value is ready.
type Ceiling struct {
	last  DirtySample
	bytes int64 // 0 if there is none
}

// DirtySample is the state of a directory's writeback.
type DirtySample struct {
	At          time.Duration
	Dirty       int64
	WrittenBack int64 // in total
	Lagging     bool  // A segment has been waiting for its writeback for long.
}

// Update returns the ceiling, which sinks to floor, for a disk of the given speed in bytes per second.
func (c *Ceiling) Update(s DirtySample, speed float64, floor int64) int64 {
	if took := s.At - c.last.At; took >= ceilingInterval {
		capacity, growth := int64(speed*took.Seconds()), s.Dirty-c.last.Dirty
		switch {
		case s.WrittenBack-c.last.WrittenBack < capacity*3/4 || s.Dirty < floor/2:
			c.bytes = 0
		case c.bytes > 0 && s.Dirty > c.bytes-capacity/2:
			c.bytes = max(c.bytes-capacity/ceilingDescent, floor)
		case s.Lagging && s.Dirty > floor && max(growth, -growth) < capacity/4:
			c.bytes = s.Dirty
		default:
			c.bytes = 0
		}
		c.last = s
	}
	if c.bytes == 0 {
		return math.MaxInt64
	}
	return c.bytes
}
