package progress

// loop finds a member that commits the same records again and again.
type loop struct {
	reached   int64 // The highest offset that a member has gone back from.
	rewoundAt float64
	rewinds   uint8 // Since it last got beyond reached.
}

// countRewind follows the changes of the offset, to find a member that reads the same records in a loop.
func (p *bookmark) countRewind(offset int64, now float64) {
	// The rounds see each pass of a loop at other offsets, so a single step beyond reached proves nothing.
	if p.owner == nobody || min(offset, p.offset) > p.reached {
		p.reached, p.rewinds = 0, 0
	}
	if p.owner != nobody && offset < p.offset {
		p.reached = max(p.reached, p.offset)
		p.rewinds = min(p.rewinds+1, attemptsMin)
		p.rewoundAt = now
	}
}

// repeats reports whether a member reads the same records in a loop.
func (p *bookmark) repeats(now float64) bool {
	since := now - p.rewoundAt
	return p.rewinds == attemptsMin && p.attended && (since <= patience || (since <= memory && p.hasUnread()))
}
