// Package work runs jobs that are too slow for an event loop, for all protocols, on goroutines that are started on demand. It
// also defines Loop, the interface through which results return to an event loop.
//
// Commits and heartbeats, metadata of all topics, replays, and batches that expand far beyond their size each have their own class of
// workers. Long work on a worker calls perf.GiveWay.
package work

import (
	"runtime"
	"sync"
)

// Class is a kind of job. Each class has a FIFO queue, whose length is limited indirectly by the memory budget of the requests
// in it.
type Class int

// The classes are served round-robin. Those that are heavy share one concurrency limit; each other class has its own.
const (
	Ordinary  Class = iota // little CPU; may block on the disk or on Raft
	Large                  // requests that take megabytes to decode and answer; may block
	Busy                   // appending, decompressing and compressing large amounts of data
	Replies                // encoding large fetch replies
	Wide                   // describing all of many partitions
	Urgent                 // small commits and heartbeats, which go on to a coordinator
	Expanding              // batches that decompress to far more than was sent
	Replay                 // compressing or decompressing history for consumers
	classes
)

// String returns the class's label in metrics.
func (c Class) String() string {
	return [classes]string{"ordinary", "large", "busy", "replies", "wide", "urgent", "expanding", "replay"}[c]
}

func (c Class) heavy() bool { return c >= Large && c <= Wide }

const (
	ordinaryMax = 64
	replacedMax = 1024 // each is a thread
)

// Scheduler is a broker's one pool of workers. It is safe for concurrent use.
type Scheduler struct {
	heavyMax int // CPU-heavy jobs at once
	workers  sync.WaitGroup

	mu       sync.Mutex
	replaced int // see Replace
	running  [classes]int
	queues   [classes][]func()
}

// New returns a scheduler that leaves about half of the CPUs to event loops and writers.
func New() *Scheduler { return &Scheduler{heavyMax: max(1, runtime.GOMAXPROCS(0)/2) + 1} }

// classMax returns a class's concurrency limit. No class may use all CPU-heavy slots, so that a Large job that waits for Raft
// cannot stall the other classes.
func (s *Scheduler) classMax(c Class) int {
	switch c {
	case Ordinary, Urgent:
		return ordinaryMax + s.replaced
	case Expanding:
		return s.heavyMax/2 + s.replaced
	case Replay:
		return s.heavyMax + s.replaced
	}
	return s.heavyMax - 1 + s.replaced
}

func (s *Scheduler) hasRoomLocked(c Class) bool {
	heavy := s.running[Large] + s.running[Busy] + s.running[Replies] + s.running[Wide]
	return s.running[c] < s.classMax(c) && (!c.heavy() || heavy < s.heavyMax+s.replaced)
}

// Run starts or queues a job. It does not block.
func (s *Scheduler) Run(c Class, job func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasRoomLocked(c) {
		s.queues[c] = append(s.queues[c], job)
		return
	}
	s.running[c]++
	s.workers.Add(1)
	go s.work(c, job)
}

// Replace allows so many more jobs at once, because as many are stuck on a disk. They may be of any class: a job that decompresses
// stored records reads them first.
func (s *Scheduler) Replace(stuck int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replaced = min(stuck, replacedMax)
	s.startQueuedLocked()
}

// Aside lends the slot of the calling job, which is of class c, to another while wait blocks. Afterwards the job goes on even if
// the class is full, so what it has waited for must itself limit such jobs.
func (s *Scheduler) Aside(c Class, wait func()) {
	s.mu.Lock()
	s.running[c]--
	s.startQueuedLocked()
	s.mu.Unlock()
	wait()
	s.mu.Lock()
	s.running[c]++
	s.mu.Unlock()
}

func (s *Scheduler) startQueuedLocked() {
	for c := range classes {
		for ; len(s.queues[c]) > 0 && s.hasRoomLocked(c); s.queues[c] = s.queues[c][1:] {
			s.running[c]++
			s.workers.Add(1)
			go s.work(c, s.queues[c][0])
			s.queues[c][0] = nil
		}
	}
}

func (s *Scheduler) work(c Class, job func()) {
	defer s.workers.Done()
	for ; job != nil; c, job = s.next(c) {
		job()
	}
}

// next gives the slot of a finished job to a queued one, trying the other classes first.
func (s *Scheduler) next(finished Class) (Class, func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[finished]--
	for i := range classes {
		c := (finished + 1 + i) % classes
		if queue := s.queues[c]; len(queue) > 0 && s.hasRoomLocked(c) {
			job := queue[0]
			queue[0], s.queues[c] = nil, queue[1:]
			s.running[c]++
			return c, job
		}
	}
	return 0, nil
}

// Wait returns when no job is running or queued. Only jobs may call Run meanwhile.
func (s *Scheduler) Wait() { s.workers.Wait() }

// Load is how busy one class is.
type Load struct {
	Kind                  string
	Running, Max, Waiting int
}

// Loads returns the load of each class, indexed by Class.
func (s *Scheduler) Loads() []Load {
	s.mu.Lock()
	defer s.mu.Unlock()
	loads := make([]Load, classes)
	for c := range classes {
		loads[c] = Load{c.String(), s.running[c], s.classMax(c), len(s.queues[c])}
	}
	return loads
}
