package engine

import (
	"sync"

	"millrace/engine/ondisk"
)

const cursorSlots = 4

// cursorCache remembers where recent reads of a shard ended, so that sequential readers skip the index lookup and the scan. A
// cursor is only a hint: a read that uses it verifies that an append with that offset begins there.
type cursorCache struct {
	mu    sync.Mutex
	slots [cursorSlots]cursor
	next  int // the slot that is replaced next, round-robin
}

type cursor struct {
	segment *segment
	entry   ondisk.IndexEntry
}

// find returns the cursor at exactly this offset.
func (c *cursorCache) find(s *segment, offset int64) (ondisk.IndexEntry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.slots {
		if c.slots[i].entry.Offset == offset && c.slots[i].segment == s {
			return c.slots[i].entry, true
		}
	}
	return ondisk.IndexEntry{}, false
}

// note remembers where a read ended.
func (c *cursorCache) note(s *segment, e ondisk.IndexEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.slots {
		if c.slots[i].segment == s && c.slots[i].entry.Offset == e.Offset {
			c.slots[i].entry = e
			return
		}
	}

	c.slots[c.next] = cursor{segment: s, entry: e}
	c.next = (c.next + 1) % cursorSlots
}

// forget drops the cursors that point into a segment being removed from the log.
func (c *cursorCache) forget(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.slots {
		if c.slots[i].segment == s {
			c.slots[i] = cursor{}
		}
	}
}
