package netio

// PartialBytes returns how much of a frame has arrived that is not complete yet. A handler that expects frames at intervals can
// tell from it that a slow peer is still sending.
func (c *Conn) PartialBytes() int { return c.asm.received() }
