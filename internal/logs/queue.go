package logs

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// queueBytesMax limits the total size of the lines that wait for the log's reader. Further lines are dropped.
const queueBytesMax = 1 << 20

// queue is a writer that never blocks or fails. Each Write is one line, which is passed on in order or dropped and counted.
type queue struct {
	out     io.Writer
	notice  func(dropped int64) []byte // the line that reports a gap
	dropped atomic.Int64

	// Only the goroutine in drain uses these.
	reported int64 // how many dropped lines a notice has reported
	torn     bool  // a failed write left part of a line

	mu    sync.Mutex
	lines [][]byte
	bytes int           // total size of the queued lines and those being written
	idle  chan struct{} // closed when drain returns; nil while it does not run
}

// Write implements io.Writer.
func (q *queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+len(line) > queueBytesMax {
		q.dropped.Add(1)
	} else {
		q.lines = append(q.lines, bytes.Clone(line))
		q.bytes += len(line)
	}
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain()
	}
	return len(line), nil
}

// drain writes until the queue is empty. A notice that cannot be written is tried again after the next line.
func (q *queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for dropped := int64(-1); len(q.lines) > 0 || dropped != q.dropped.Load(); {
		lines, size := q.lines, q.bytes
		q.lines = nil
		q.mu.Unlock()
		for _, line := range lines { // one write each: a pipe with several writers keeps short writes whole
			if !q.send(line) {
				q.dropped.Add(1)
			}
		}
		dropped = q.dropped.Load()
		if dropped > q.reported && q.send(q.notice(dropped-q.reported)) {
			q.reported = dropped
		}
		q.mu.Lock()
		q.bytes -= size
	}
	close(q.idle)
	q.idle = nil
}

func (q *queue) send(line []byte) bool {
	if q.torn {
		line = append([]byte{'\n'}, line...)
	}
	n, err := q.out.Write(line)
	if n > 0 {
		q.torn = line[n-1] != '\n'
	}
	return err == nil
}

// flush reports whether the queue became empty in time. A blocked write(2) cannot be cancelled, so drain may outlive it.
func (q *queue) flush(timeout time.Duration) bool {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return true
	}
	select {
	case <-idle:
		return true
	case <-time.After(timeout):
		return false
	}
}
