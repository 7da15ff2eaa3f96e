package recode

import "millrace/node/work"

// Ahead has workers make about so many bytes of batches from offset on, as far as there are none and the budget has room.
func (c *Cache) Ahead(s *Source, offset int64, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aheadLocked(s, offset, bytes)
}

// aheadLocked queues the first missing piece. Its maker goes on from there.
func (c *Cache) aheadLocked(s *Source, offset int64, bytes int) {
	for bytes > 0 && offset < s.UpTo && !c.closed {
		p := c.findLocked(s.Key, offset)
		switch {
		case p == nil:
			p = c.enterLocked(s, offset, bytes)
			if c.resizeLocked(p, s.PieceBytes) {
				c.workers.Run(work.Replay, func() { c.makeQueued(p) })
			} else {
				c.dropLocked(p)
			}
			return
		case p.state < making:
			p.wanted = max(p.wanted, bytes)
			return
		}
		bytes -= p.size()
		offset = p.next
	}
}

// size returns the bytes of the batches of a piece whose end is known, or an estimate of them.
func (p *piece) size() int {
	if p.state == ready {
		return len(p.buffer.B)
	}
	// However well they compress, only so many pieces are begun for one that is wanted.
	const ratioMin = 1.0 / 16
	return max(int(float64(p.content)*max(p.log.ratio, ratioMin)), 1)
}

// makeQueued makes a piece ahead of its reader, unless someone else has begun to.
func (c *Cache) makeQueued(p *piece) {
	c.mu.Lock()
	mine := p.state == queued
	if mine {
		p.state = reading
	}
	c.mu.Unlock()

	if mine {
		p.source.Quota.During(func() { c.Release(c.make(p, false /* needed */), false /* finished */) })
	}
}

// Obtain returns the piece that holds offset, and has about so many bytes of batches made from there on. It returns none if the records at
// offset need no recoding, or cannot be read at once. It blocks, and is called on a worker.
func (c *Cache) Obtain(s *Source, offset int64, bytes int) Piece {
	for first := true; ; first = false {
		c.mu.Lock()
		p := c.findLocked(s.Key, offset)
		if p == nil {
			p = c.enterLocked(s, offset, bytes)
		}
		if p.state == ready {
			defer c.mu.Unlock()
			return p.leaseLocked()
		}

		// While another worker makes the piece, this one makes a later one.
		if first {
			c.aheadLocked(s, offset, bytes)
		}
		free := c.firstQueuedLocked(p)
		if free != nil {
			free.state = reading
		}
		c.mu.Unlock()

		switch free {
		case p:
			return c.make(p, true /* needed */)
		case nil:
			<-p.done
		default:
			c.Release(c.make(free, false /* needed */), false /* finished */)
		}
	}
}

// helpedMax is how many pieces beyond its own a fetch looks for work.
const helpedMax = 4

// firstQueuedLocked returns p or one of the pieces that follow it, if that waits for a worker.
func (c *Cache) firstQueuedLocked(p *piece) *piece {
	for range helpedMax {
		if p == nil || p.state == reading {
			break
		}
		if p.state == queued {
			return p
		}
		p = c.findLocked(p.log.key, p.next)
	}
	return nil
}
