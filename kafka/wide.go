package kafka

import (
	"sync"

	"millrace/netio"
)

// A request of a few bytes may ask for what is known of every partition. Such answers are wide: they are made
// for at most widePartitionsMax partitions at once, and not at all while much waits for slow readers.
const (
	widePartitionsMin   = 1024 // below it an answer is not wide
	widePartitionsMax   = 1 << 16
	widePartitionOnWire = 48 // bytes that a partition takes in an answer, about
)

// wideReplies counts the partitions of the wide answers that are being made.
type wideReplies struct {
	mu   sync.Mutex
	free sync.Cond // on mu
	used int
}

// acquire waits until n more partitions may be described. Holders never wait for a waiter, so it cannot deadlock.
func (w *wideReplies) acquire(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.used > 0 && w.used+n > widePartitionsMax {
		w.free.Wait()
	}
	w.used += n
}

func (w *wideReplies) release(n int) {
	w.mu.Lock()
	w.used -= n
	w.mu.Unlock()
	w.free.Broadcast()
}

// Reserve implements call.Transport.
func (j *job) Reserve(partitions int) bool {
	s := j.loop.server
	if partitions < widePartitionsMin {
		return true
	}
	if s.replyRoom(j.e.Conn) < s.node.Config.QueuedRequestBytesMax/2 {
		j.reason = "many partitions are asked for while much waits for slow readers"
		return false
	}
	s.wide.acquire(partitions)
	j.reserved, j.request.ReplyBytes = partitions, partitions*widePartitionOnWire
	return true
}

// replyRoom returns how many bytes of answers may still wait for slow readers. No answer takes more than half of it, or
// leastReply, so that they stay within queued.max.request.bytes but for the small ones.
func (s *Server) replyRoom(c *netio.Conn) int64 {
	return s.node.Config.QueuedRequestBytesMax - c.ServerOutboundBytes()
}
