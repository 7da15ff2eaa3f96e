package kafka

import (
	"sync"

	"millrace/internal/fifo"
	"millrace/netio"
	"millrace/node/work"
)

// A request of a few bytes may ask for a description of every partition. Such responses are called wide. They are built for at
// most widePartitionsMax partitions at a time, and refused while output that nobody reads has nearly used up the budget.
const (
	widePartitionsMin   = 1024 // Smaller responses are not wide.
	widePartitionsMax   = 1 << 16
	widePartitionOnWire = 48 // The approximate size of a partition in a response.
)

// wideReplies is a semaphore that counts the partitions of the wide responses being built. It serves waiters in order, and wakes
// only those that it admits.
type wideReplies struct {
	mu      sync.Mutex
	used    int
	waiting fifo.Queue[wideWaiter]
}

type wideWaiter struct {
	partitions int
	admitted   chan struct{}
}

// acquire waits until n more partitions may be described. Holders never wait for a waiter, so it cannot deadlock.
func (w *wideReplies) acquire(n int) {
	admitted := make(chan struct{})
	w.mu.Lock()
	w.waiting.Push(wideWaiter{n, admitted})
	w.admitLocked()
	w.mu.Unlock()
	<-admitted
}

func (w *wideReplies) release(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used -= n
	w.admitLocked()
}

func (w *wideReplies) admitLocked() {
	for w.waiting.Len() > 0 && (w.used == 0 || w.used+w.waiting.All()[0].partitions <= widePartitionsMax) {
		first := w.waiting.Take(0)
		w.used += first.partitions
		close(first.admitted)
	}
}

// Reserve implements call.Transport.
func (j *job) Reserve(partitions int) bool {
	s := j.loop.server
	if partitions < widePartitionsMin {
		return true
	}
	if s.replyRoom(j.e.Conn) < s.node.Config.QueuedRequestBytesMax/16 {
		j.reason = "the request covers too many partitions while slow readers hold much of queued.max.request.bytes"
		return false
	}
	if j.class == work.Ordinary { // Many of these would take all the workers of ordinary requests.
		s.node.Work.Aside(j.class, func() { s.wide.acquire(partitions) })
	} else {
		s.wide.acquire(partitions)
	}
	j.reserved, j.request.ReplyBytes = partitions, partitions*widePartitionOnWire
	return true
}

// replyRoom returns how many more bytes of responses may be buffered for slow readers. No response may exceed half of it, or
// leastReply if that is more. Apart from small ones, responses thus stay within queued.max.request.bytes.
func (s *Server) replyRoom(c *netio.Conn) int64 {
	return s.node.Config.QueuedRequestBytesMax - max(c.ServerOutboundBytes()-s.unreadBytes.Load(), 0)
}

// fetchRoom returns the largest response with records. Such responses can be made smaller, so they leave a quarter of the budget to those
// that would have to be refused. One takes two thirds of what slow readers have left of the rest.
func (s *Server) fetchRoom(c *netio.Conn) int {
	return max(int(s.replyRoom(c)-s.node.Config.QueuedRequestBytesMax/4)*2/3, leastReply)
}
