package kafka

import (
	"errors"
	"time"

	"millrace/engine"
	"millrace/node/work"
)

// Compressed segments are read through a cache of decoded chunks, which may have no room for another. A plan then leaves the partition
// out, and the fetch is answered with the others. If that leaves nothing, the fetch waits for room, and meanwhile holds no lease, no
// worker and no memory for its response. After a second or two it is planned anew, so that its other partitions are served.

const (
	// waitInterval is how long a connection is answered without any chunk before it waits for one although it has other records. Otherwise
	// a partition that lags could wait for good behind one that always has new records.
	waitInterval = 100 * time.Millisecond
	// vainWaitsMax is the number of waits after which a fetch is answered without records, which is within the clients' request timeout.
	vainWaitsMax = 10
)

// dueForChunk reports whether waitInterval has passed.
func (c *conn) dueForChunk() bool { return time.Since(c.opened) >= time.Duration(c.chunkDueAt.Load()) }

// beginWaitInterval is called when the connection has got a chunk, or has waited for one in vain.
func (c *conn) beginWaitInterval() { c.chunkDueAt.Store(int64(time.Since(c.opened) + waitInterval)) }

// hasRecords reports whether s has records to serve.
func (s *fetchSlot) hasRecords() bool { return s.serves() && s.offset < s.upTo }

// lacksRoom reports whether the records of s would have to wait for room.
func (f *fetchRequest) lacksRoom(s *fetchSlot) bool {
	return s.found.Shard.Reader().LacksRoom(s.offset) && !f.loop.server.recoded.Has(s.codecs, s.offset)
}

// firstWithoutRoom returns the first partition whose records would have to wait for room, or nil.
func (f *fetchRequest) firstWithoutRoom() *fetchSlot {
	for i := range f.slots {
		if s := &f.slots[i]; s.hasRecords() && f.lacksRoom(s) {
			return s
		}
	}
	return nil
}

// awaitChunk queues a job that waits for the chunk of s, and then plans and encodes the response. The wait does not count against the
// client's quota.
func (f *fetchRequest) awaitChunk(s *fetchSlot, class work.Class) {
	workers := f.loop.server.node.Work
	f.e.UnchargeReply()
	f.maxBytes = f.askedMax
	f.heldTo = 0

	workers.Run(class, func() {
		// This lease keeps the chunk until the plan has its own. The plan also meets any error again, and reports it.
		chunk := engine.Span{IfFull: engine.TryIfFull}
		var err error
		workers.Aside(class, func() { err = s.found.Log().ReadUnlessStalled(&chunk, s.offset, s.upTo, 1, true /* block */) })
		f.decodedBytes += chunk.TakeDecoded()

		f.awaited = s
		if errors.Is(err, engine.ErrNoRoom) {
			f.awaited = nil
			f.e.conn.beginWaitInterval()
			if f.vainWaits++; f.vainWaits < vainWaitsMax {
				f.replan()
				return
			}
		}

		f.quota.During(func() {
			extended := f.extendToBatch(s, chunk.RestOfChunk())
			f.loop.chargeReply(f, f.askedBytes(), max(f.credit, extended))
			f.recoding.queue(class)
			f.plan(true /* block */)
			chunk.Release()
			f.encodePlanned(class)
		})
	})
}

// replan returns f from its worker to its loop, which attempts it again.
func (f *fetchRequest) replan() {
	f.recoding = recoding{} // The plan of a loop must make no pieces.
	f.replans = true
	f.loop.net.Post(f)
}

// extendToBatch raises the limit of s to the rest of a large batch if that begins the response, and returns the new limit or 0. Kafka
// sends such a batch whole (KIP-74). In parts it would be decoded again for each, or keep the others waiting until its consumer has asked
// for them all. The limit of the whole response still applies. Like oversize batches, these leave half of the room for responses alone.
func (f *fetchRequest) extendToBatch(s *fetchSlot, rest int) int {
	for i := 0; &f.slots[i] != s; i++ {
		if f.slots[i].hasRecords() {
			return 0
		}
	}

	rest = min(rest, int(f.loop.server.oversizeRoom(f.e.Conn)))
	if rest <= 0 || f.e.old != nil {
		return 0
	}
	s.maxBytes = max(s.maxBytes, rest)
	return rest
}
