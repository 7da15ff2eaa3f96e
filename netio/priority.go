package netio

import "time"

// To find a slow sender out, the server has to admit its frame and read it, so a crowd takes a time that grows with its size.
// With Options.ShedSlowFrames, a sender that has shown its bytes does not wait for that: its frame moves to a line of its own.
//
// A first frame that is larger than the receive buffer can show nothing that the crowd does not. SO_RCVLOWAT would make the kernel
// gather all of it, but outside any budget, and a host that runs out of TCP memory also stalls the links between nodes.

// resumedBytesMin is how much a parked sender must add at once to show that it had only paused. Any receive buffer holds that.
const resumedBytesMin = 32 << 10

// record is what a sender's frames above Options.SmallFrameBytes have shown so far.
type record uint8

const (
	recordNone    record = iota
	recordPrompt         // the last one was not slow
	recordParked         // this one was parked
	recordResumed        // this one has had its second chance
)

// shows reports whether a waiting frame goes ahead of those that have yet to be tried. It lacks missing bytes, the kernel holds
// unread ones, and sinceParked counts only for recordParked.
func (r record) shows(missing, unread int, sinceParked time.Duration) bool {
	resumed := r == recordParked && unread >= resumedBytesMin && sinceParked < slowFrameAge
	return r == recordPrompt || unread >= missing || resumed
}

// showBytes moves a waiting frame ahead if its sender has shown its bytes. The poller reports new input also for such a frame.
func (c *Conn) showBytes() {
	b := c.loop.server.budget
	if !b.shedsSlow || !c.asm.gathering() {
		return
	}
	if c.record.shows(c.asm.missing(), c.socket.unread(), c.admittedAt.Age(c.loop.now())) {
		if c.record == recordParked {
			c.record = recordResumed
		}
		b.advance(c)
	}
}

// noteParked starts the time in which a sender can show that it had only paused. A frame gets one such chance.
func (c *Conn) noteParked() {
	c.admittedAt = InstantOf(c.loop.now())
	c.record = max(c.record, recordParked)
}

// noteComplete judges the sender by the frame that it has just completed, and which began or was last admitted at since.
func (c *Conn) noteComplete(size int, since Instant) {
	if o := &c.loop.server.options; o.ShedSlowFrames && size > o.SmallFrameBytes {
		c.record = recordNone
		if c.wait.permitBytes == 0 && since.Age(c.loop.stamped()) < slowFrameAge {
			c.record = recordPrompt
		}
	}
}

// advance moves c to the line of shown frames, unless it is there or has been admitted.
func (b *budget) advance(c *Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.wait.line != &b.begun && c.wait.line != &b.parked {
		return
	}
	held := c.wait.held
	b.remove(c)
	c.wait.held = held
	b.push(c, &b.shown)
	b.unpark() // c may have been blocking the head of the parked frames.
	b.admit()
}
