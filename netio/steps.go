package netio

// Work on one exchange that is too long for a turn is done in steps, each in a turn of its connection (turns.go). A worker would
// escape the loop's shares.

// Builder makes a large reply on the loop, a part at a time.
type Builder interface {
	// Build makes about the given bytes, and returns how many it has made. It is called again until more is false, also if the
	// connection has closed. By then it must have finished the exchange, or handed it on.
	Build(bytes int) (built int, more bool)
}

// BuildInTurns has the reply of x built in turns that count as its connection's output.
func (x *Exchange) BuildInTurns(b Builder) {
	x.mustBeOpen()
	x.builder = b
	l := x.Conn.loop
	l.output.waiting.Push(waitingConn{conn: x.Conn, reply: x}, &x.Conn.output.usage)
	l.wakeSelf()
}

// build takes one turn of BuildInTurns.
func (x *Exchange) build() {
	c := x.Conn
	weight := x.weight() // Build may finish x.
	built, more := x.builder.Build(c.loop.output.left)
	c.loop.output.charge(&c.output, frameCost+built/weight)
	if more {
		x.BuildInTurns(x.builder)
	}
}

// ContinueInTurn runs t in the connection's next turn for input, also if it has closed by then. No further request is read meanwhile.
// A connection has at most one such task.
func (c *Conn) ContinueInTurn(t Task) {
	c.nextStep = t
	c.awaitInputTurn()
}

// takeStep runs the task of ContinueInTurn, if there is one.
func (c *Conn) takeStep() {
	if t := c.nextStep; t != nil {
		c.nextStep = nil
		t.RunOnLoop(c.loop)
	}
}

// finishSteps takes all such work to its end when the loop halts, so that it releases what it holds.
func (l *Loop) finishSteps() {
	for l.input.waiting.Len() > 0 {
		c := l.input.waiting.Pop().conn
		c.input.waits = false
		c.takeStep()
	}
	for l.output.waiting.Len() > 0 {
		if x := l.output.waiting.Pop().reply; x != nil {
			l.output.left = int(l.output.waiting.Turn)
			x.build()
		}
	}
}
