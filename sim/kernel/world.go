package kernel

import (
	"container/heap"
	"math/rand/v2"
	"net/netip"
	"time"
)

// world is the state of all hosts. A program runs one simulation, since the goroutines of killed processes never end.
var world struct {
	began     int64
	hosts     map[netip.Addr]*Host
	processes []*Process // by id
	files     []*file    // by descriptor, which is unique across processes
	events    eventQueue
	scheduled uint64 // breaks ties between events
	wake      chan struct{}
	traffic   uint64 // a hash of all delivered segments
	network
}

// Seed makes everything that follows depend on the seed alone. Call it once, directly before synctest.Test.
func Seed(seed uint64) { seedRuntime(seed) }

// Boot starts the kernel inside the bubble, and returns the host on which the caller runs.
func Boot(address string) *Host {
	world.began, world.wake = trueTime(), make(chan struct{}, 1)
	world.hosts, world.files = map[netip.Addr]*Host{}, make([]*file, firstDescriptor)
	world.listeners, world.cuts = map[netip.AddrPort]*file{}, map[route]*cut{}
	world.names, world.wrongNames = map[string]*Host{}, map[string]*Host{}
	world.latency = []time.Duration{100 * time.Microsecond, 500 * time.Microsecond, 3 * time.Millisecond}[rand.IntN(3)]
	h := NewHost(address)
	world.processes = []*Process{nil, {Host: h, Started: time.Now(), id: 1}}
	redirectNet(dial, listen)
	go runEvents()
	return h
}

// Now returns the virtual time since Boot.
func Now() time.Duration { return time.Duration(trueTime() - world.began) }

// Trace returns a hash of the order of all goroutines, and of the time and content of all traffic. Replays have the same one.
func Trace() uint64 { return mix(world.traffic, scheduleHash()) }

func mix(hash, value uint64) uint64 { return (hash ^ value) * 0x100000001b3 }

// Quietly runs f without drawing from the seed, so that optional output does not change the run. f must not block.
func Quietly(f func()) {
	setQuiet(true)
	defer setQuiet(false)
	f()
}

type event struct {
	at     time.Duration
	serial uint64
	run    func()
}

type eventQueue []event

func (q eventQueue) Len() int      { return len(q) }
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].serial < q[j].serial
}
func (q *eventQueue) Push(e any) { *q = append(*q, e.(event)) }
func (q *eventQueue) Pop() any {
	last := len(*q) - 1
	(*q)[last], *q = event{}, (*q)[:last]
	return nil
}

// schedule runs f in the kernel at a virtual time, whatever happens to the calling process meanwhile. f must not block.
func schedule(at time.Duration, f func()) {
	world.scheduled++
	heap.Push(&world.events, event{at, world.scheduled, f})
	if world.events[0].serial == world.scheduled {
		signal(world.wake)
	}
}

func runEvents() {
	timer := time.NewTimer(0)
	for {
		for len(world.events) > 0 && world.events[0].at <= Now() {
			due := world.events[0]
			heap.Pop(&world.events)
			due.run()
		}
		if len(world.events) > 0 {
			timer.Reset(world.events[0].at - Now())
		}
		select {
		case <-timer.C:
		case <-world.wake:
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
