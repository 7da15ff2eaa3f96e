package engine

import "sync/atomic"

// segmentJobsMax bounds the segments that wait for one kind of job. One that finds no room asks again with its next write.
const segmentJobsMax = 1024

// segmentJob does optional I/O on growing segments off the append path. Several goroutines may run it.
type segmentJob struct {
	queued func(*segment) *atomic.Bool
	do     func(*segment, *handle)
	queue  chan *segment
	stop   <-chan struct{}
}

func newPreallocator(stop <-chan struct{}) *segmentJob {
	return &segmentJob{func(s *segment) *atomic.Bool { return &s.allocating }, (*segment).preallocate, make(chan *segment, segmentJobsMax), stop}
}

func newWriteback(stop <-chan struct{}) *segmentJob {
	return &segmentJob{func(s *segment) *atomic.Bool { return &s.writingBack }, (*segment).writeBack, make(chan *segment, segmentJobsMax), stop}
}

// request queues a segment unless it is queued. It does not block.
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
