package engine

import (
	"bytes"
	"fmt"
	"math"

	"millrace/engine/model"
)

// leasesMax limits the leases that one reader of a history holds at once.
const leasesMax = 8

// spoilingChunkCache returns a cache that overwrites each chunk that it drops. Otherwise only chunks of about a MiB would have their
// memory reused, and a reader would notice that only in a race.
func spoilingChunkCache() *ChunkCache {
	c := NewChunkCache(chunkCacheDefault)
	c.cache.Dropped = func(appends []byte) { clear(appends) }
	return c
}

// maybeFillCache leaves, half of the time, no room in a shard's cache of chunks until the result is called. A chunk then goes with its
// last lease, and reads must exceed the limit, since they would wait for the history's own leases.
func (h *history) maybeFillCache(sh *Shard) (restore func()) {
	cache := sh.store.opts.Chunks.cache
	if h.random.IntN(2) == 0 {
		cache.SetLimit(1)
	}
	return func() { cache.SetLimit(chunkCacheDefault) }
}

// heldLease is a Span or a Stored, and the bytes that it had at first.
type heldLease struct {
	lease interface {
		Bytes() []byte
		Release()
	}
	bytes []byte
}

// end checks that a lease still has its bytes, and releases it.
func (h *history) end(held heldLease) {
	h.saw("leases")
	if !bytes.Equal(held.lease.Bytes(), held.bytes) && !h.disk.IsCut() {
		h.t.Errorf("the %d bytes of a lease have changed", len(held.bytes))
	}
	held.lease.Release()
}

// readToEnd returns the values of a log from an offset on, as one of two kinds of consumers gets them.
func (h *history) readToEnd(sh *Shard, from int64, maxBytes int) (map[int64][]byte, error) {
	if h.random.IntN(2) == 0 {
		return tryReadAll(h.t, sh, from, maxBytes)
	}
	return h.readHolding(sh, from)
}

// readHolding reads spans of drawn sizes, and goes on while it holds the last ones, as a server does whose client is slow to take them.
func (h *history) readHolding(sh *Shard, from int64) (map[int64][]byte, error) {
	defer h.maybeFillCache(sh)()
	var leases []heldLease
	defer func() {
		for _, held := range leases {
			h.end(held)
		}
	}()

	values := map[int64][]byte{}
	for next := from; ; {
		if len(leases) == leasesMax {
			h.end(leases[0])
			leases = leases[1:]
		}

		sp := &Span{IfFull: ExceedIfFull}
		if err := sh.Reader().ReadLoaded(sp, next, math.MaxInt64, 1<<h.random.IntN(18)); err != nil {
			return values, fmt.Errorf("read %d: %w", next, err)
		}
		leases = append(leases, heldLease{sp, bytes.Clone(sp.Bytes())})
		if sp.Len() == 0 {
			return values, nil
		}

		after, err := walkSpan(sh, sp, func(r *model.Record) {
			if r.Offset >= next {
				values[r.Offset] = append([]byte(nil), r.Value...)
			}
		})
		if err != nil || after <= next {
			return values, fmt.Errorf("the span at %d in %s ends at %d: %v", next, sp.Place(), after, err)
		}
		next = after
	}
}

// lease takes a lease as a consumer or a follower does, and holds it across later steps.
func (h *history) lease(i int) {
	sh, m := h.shard(i), h.shards[i]
	if len(h.leases) == leasesMax {
		h.endLeases()
	}
	if m.start == m.end {
		return
	}
	defer h.maybeFillCache(sh)()

	from, maxBytes := m.start+h.random.Int64N(m.end-m.start), 1<<h.random.IntN(20)
	var held heldLease
	var err error
	if h.random.IntN(2) == 0 {
		sp := &Span{IfFull: ExceedIfFull}
		held.lease = sp
		if err = sh.Reader().ReadLoaded(sp, from, m.end, maxBytes); err == nil {
			_, err = walkSpan(sh, sp, func(*model.Record) {})
		}
	} else {
		s := new(Stored)
		held.lease = s
		if err = sh.Reader().ReadForReplica(s, from, m.end, maxBytes); err == nil && s.Len() > 0 && !AreChunks(s.Bytes()) {
			_, err = verifyStored(s.Bytes(), sh.identity)
		}
	}
	if err != nil {
		held.lease.Release()
		if !h.disk.IsCut() {
			h.t.Errorf("shard %d: lease at %d: %v", i, from, err)
		}
		return
	}
	held.bytes = bytes.Clone(held.lease.Bytes())
	h.leases = append(h.leases, held)
}

// endLeases ends the leases that are held across steps.
func (h *history) endLeases() {
	for _, held := range h.leases {
		h.end(held)
	}
	h.leases = nil
}
