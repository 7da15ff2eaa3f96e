package group

import (
	"container/heap"
	"time"
)

// timer fires once when its time is reached. The zero value is not set.
type timer struct {
	at    time.Duration
	index int // Position in the heap plus one, or 0 if the timer is not set.
	fire  func()
	group string
	owned bool // Whether it belongs to group. Otherwise it is the coordinator's.
}

// timers is a heap of the timers of all groups. It runs on the monotonic time that each call passes in.
type timers struct{ heap []*timer }

func (t *timers) Len() int           { return len(t.heap) }
func (t *timers) Less(i, j int) bool { return t.heap[i].at < t.heap[j].at }
func (t *timers) Swap(i, j int) {
	t.heap[i], t.heap[j] = t.heap[j], t.heap[i]
	t.heap[i].index, t.heap[j].index = i+1, j+1
}

// Push implements heap.Interface.
func (t *timers) Push(x any) {
	e := x.(*timer)
	t.heap = append(t.heap, e)
	e.index = len(t.heap)
}

// Pop implements heap.Interface.
func (t *timers) Pop() any {
	e := t.heap[len(t.heap)-1]
	t.heap[len(t.heap)-1] = nil
	t.heap = t.heap[:len(t.heap)-1]
	e.index = 0
	return e
}

// set schedules e to fire at the given time, replacing any earlier schedule.
func (t *timers) set(e *timer, at time.Duration, fire func()) {
	e.at, e.fire = at, fire
	if e.index > 0 {
		heap.Fix(t, e.index-1)
		return
	}
	heap.Push(t, e)
}

// schedule sets a timer of a group.
func (c *Coordinator) schedule(group string, e *timer, at time.Duration, fire func()) {
	e.group, e.owned = group, true
	c.timers.set(e, at, fire)
}

// fire runs a timer that is due.
func (c *Coordinator) fire(e *timer) {
	if e.owned {
		defer c.contain(e.group, nil)
	}
	f := e.fire
	e.fire = nil
	f()
}

func (t *timers) stop(e *timer) {
	if e.index > 0 {
		heap.Remove(t, e.index-1)
	}
	e.fire = nil
}

// next returns when the first timer fires.
func (t *timers) next() (at time.Duration, ok bool) {
	if len(t.heap) == 0 {
		return 0, false
	}
	return t.heap[0].at, true
}

// due removes and returns the earliest timer if it is due, or else returns nil.
func (t *timers) due(now time.Duration) *timer {
	if len(t.heap) == 0 || t.heap[0].at > now {
		return nil
	}
	return heap.Pop(t).(*timer)
}
