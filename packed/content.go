package packed

import (
	"sort"
	"time"

	"millrace/engine/model"
	"millrace/perf"
)

const (
	// markRecords is the distance between two marks, and so limits the records that a read passes over.
	markRecords = 16
	markBytes   = 8
	// marksReusedMax limits the marks that a Content keeps for its next append, whose room may not cover them.
	marksReusedMax = 32
)

// Content is a lease on the record list of a packed append in a Cache.
type Content struct {
	cache  *Cache
	key    contentKey
	header model.AppendHeader
	room   int64
	buffer *perf.Buffer
	marks  []mark // of the records markRecords, 2*markRecords and so on

	// Cache.mu guards the rest.
	filled       bool
	leases       int
	used         time.Time
	queue        *contentQueue
	older, newer *Content
}

// mark says where in the list a record begins.
type mark struct{ offsetDelta, position int32 }

// fill verifies and decompresses the append, and takes the buffer from u.
func (c *Content) fill(u *Unpacker, stored []byte) error {
	body, err := c.header.Body(stored)
	if err == nil { // zstd would start over in a buffer that is too small.
		err = u.grow(int(c.header.ContentLength) + storedSlack)
	}
	if err != nil {
		return err
	}
	list, err := u.Content(&c.header, body)
	if err != nil {
		return err
	}
	c.buffer, u.buffer = u.buffer, nil

	// The marks end before a malformed record, which its reader then reports.
	var r model.Record
	lastMarked := (int(c.header.RecordCount) - 1) / markRecords * markRecords
	for n, at := 1, 0; n <= lastMarked; n++ {
		length, start := varint(list, at)
		if start < 0 || length < 0 || length > int64(len(list)-start) {
			break
		}
		at = start + int(length)
		if n%markRecords == 0 {
			delta, _ := ParseRecord(list[at:], &r)
			if delta == BadRecord {
				break
			}
			c.marks = append(c.marks, mark{int32(delta), int32(at)})
		}
	}
	return nil
}

// Range returns a part of the list that has all records at the offsets [from, upTo), and fewer than markRecords others at either end.
// skipped is the number of records before it. The bytes are valid until Release.
func (c *Content) Range(from, upTo int64) (list []byte, skipped uint32) {
	list = c.buffer.B
	if end := c.marksBelow(upTo); end < len(c.marks) {
		list = list[:c.marks[end].position]
	}

	passed := c.marksBelow(min(from+1, upTo))
	if passed > 0 {
		list = list[c.marks[passed-1].position:]
	}
	return list, uint32(passed * markRecords)
}

func (c *Content) marksBelow(offset int64) int {
	return sort.Search(len(c.marks), func(i int) bool { return c.header.BaseOffset+int64(c.marks[i].offsetDelta) >= offset })
}

// Release ends the lease. finished says that the reader will not come back for more, so that the content is among the first to go.
func (c *Content) Release(finished bool) {
	cache := c.cache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	cache.releaseLocked(c, finished)
}

func (c *Content) abandoned() bool { return time.Since(c.used) > keepBegun }
