package netio

import "time"

// To detect a slow sender, the server has to admit its frame and read it, which takes longer the more frames wait. With
// Options.ShedSlowFrames, a sender that is evidently fast does not wait for that: its frame moves to the budget's priority queue.
// Other partial frames wait in the queue begun or, if they were slow and got no permit to stay in the budget, in parked.
//
// A first frame that is larger than the receive buffer can show nothing that a slow sender does not. SO_RCVLOWAT would make the kernel
// gather all of it, but outside any budget, and a host that runs out of TCP memory also stalls the links between nodes.

// resumedBytesMin is how much a parked sender must add at once to show that it had only paused. Any receive buffer holds that.
const resumedBytesMin = 32 << 10

// senderHistory is how fast a connection has sent its frames above Options.SmallFrameBytes.
type senderHistory uint8

const (
	historyNone    senderHistory = iota
	historyPrompt                // the last one was not slow
	historyParked                // this one was parked
	historyResumed               // this one has had its second chance
)

// earnsPriority reports whether a waiting frame goes ahead of those that have yet to be tried. It does if the sender's last frame
// was prompt, if all its missing bytes are among the unread ones in the kernel, or if its sender went on soon after it was
// parked. Parking takes a slow frame out of the budget; see slowsender.go.
func (h senderHistory) earnsPriority(missing, unread int, sinceParked time.Duration) bool {
	resumed := h == historyParked && unread >= resumedBytesMin && sinceParked < slowFrameAge
	return h == historyPrompt || unread >= missing || resumed
}

// prioritizeIfFast moves a waiting frame ahead if its sender is evidently fast. pump calls it whenever c waits for the budget, and so
// again each time that the poller reports new input. Only a partial frame can move ahead. For a parked one, admittedAt is the time of
// parking; see noteParked.
func (c *Conn) prioritizeIfFast() {
	b := c.loop.server.budget
	if !b.shedsSlow || !c.asm.gathering() {
		return
	}
	if c.history.earnsPriority(c.asm.missing(), c.socket.unread(), c.admittedAt.Age(c.loop.now())) {
		if c.history == historyParked {
			c.history = historyResumed
		}
		b.prioritize(c)
	}
}

// noteParked starts the time in which a sender can show that it had only paused. A frame gets one such chance.
func (c *Conn) noteParked() {
	c.admittedAt = InstantOf(c.loop.now())
	c.history = max(c.history, historyParked)
}

// noteComplete judges the sender by the frame that it has just completed, and which began or was last admitted at since. Small frames
// never wait for the budget, and say nothing about it. A frame with a permit has been found slow.
func (c *Conn) noteComplete(size int, since Instant) {
	if o := &c.loop.server.options; o.ShedSlowFrames && size > o.SmallFrameBytes {
		c.history = historyNone
		if c.wait.permitBytes == 0 && since.Age(c.loop.stamped()) < slowFrameAge {
			c.history = historyPrompt
		}
	}
}

// prioritize moves c to the priority queue, unless it is there or has been admitted.
func (b *budget) prioritize(c *Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.wait.queue != &b.begun && c.wait.queue != &b.parked {
		return
	}

	// remove clears held, the charge that the frame keeps while it waits, and push must count it again.
	held := c.wait.held
	b.remove(c)
	c.wait.held = held
	b.push(c, &b.priority)
	b.unpark() // c may have been blocking the head of the parked frames.
	b.admit()
}
