package kafka

// A consumer may send commits without waiting for their responses, with heartbeats in between. If each waited for the one before it,
// each would take a Raft write of its own. So the handlers of such requests run one after the other, which queues them at the
// coordinator in order, and their waits for Raft overlap. netio sends the responses in order.

// overlapping marks an API whose handler has queued its request at the coordinator, or answered it, when it returns.
func overlapping(a api) api {
	a.overlaps = true
	return a
}

// runInOrder runs j once the handlers of the connection's earlier requests have returned, and lets the next request start.
func (c *conn) runInOrder(j *job) {
	last := c.lastOverlapping
	j.e.overlapping, c.lastOverlapping = true, j
	c.alone--
	c.overlapping++
	if last == nil || !last.next.CompareAndSwap(nil, j) {
		j.startInOrder()
	}
	c.pump()
}

func (j *job) startInOrder() {
	workers := j.loop.server.node.Work
	workers.Run(j.class, func() {
		j.run()
		if next := j.next.Swap(j); next != nil {
			next.startInOrder()
		}
	})
}

// overlapEnded records that a request of runInOrder is answered.
func (c *conn) overlapEnded() {
	c.overlapping--
	if c.overlapping == 0 {
		c.lastOverlapping = nil
	}
}
