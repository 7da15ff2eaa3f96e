package engine

import "sync/atomic"

// segmentJobsMax limits the segments queued for one kind of job. A segment that finds the queue full tries again at its next
// write.
const segmentJobsMax = 1024

// segmentJob does optional I/O on growing segments off the append path. Several goroutines may run it.
type segmentJob struct {
	queued func(*segment) *atomic.Bool
	do     func(*segment, *handle)
	queue  chan *segment
	stop   <-chan struct{}
}

func newPreallocator(stop <-chan struct{}) *segmentJob {
	return &segmentJob{
		queued: func(s *segment) *atomic.Bool { return &s.allocating },
		do:     (*segment).preallocate,
		queue:  make(chan *segment, segmentJobsMax),
		stop:   stop,
	}
}

func newWriteback(stop <-chan struct{}) *segmentJob {
	return &segmentJob{
		queued: func(s *segment) *atomic.Bool { return &s.writingBack },
		do:     (*segment).writeBack,
		queue:  make(chan *segment, segmentJobsMax),
		stop:   stop,
	}
}

// request queues a segment unless it is already queued. It does not block.
func (j *segmentJob) request(s *segment) {
	if j.queued(s).Swap(true) {
		return
	}
	select {
	case j.queue <- s:
	default:
		j.queued(s).Store(false)
	}
}

func (j *segmentJob) run() {
	for {
		select {
		case <-j.stop:
			return
		case s := <-j.queue:
			j.serve(s)
		}
	}
}

func (j *segmentJob) serve(s *segment) {
	if h := s.acquire(); h != nil {
		j.do(s, h)
		h.release()
	}
	j.queued(s).Store(false)
}
