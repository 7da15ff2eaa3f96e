package datadir

import (
	"math"
	"time"

	"millrace/engine"
)

// roomInterval is how long a measurement of a directory's free space is cached.
const roomInterval = time.Second

// sameRoom sets the tolerance of placement: a directory within 1/sameRoom of the most free space counts as equally free.
const sameRoom = 64

// Cordoned reports whether the given store is cordoned, meaning that it gets no new partitions, and whether all stores are.
func (d *Set) Cordoned(store *engine.Store) (it, all bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all = true
	for _, at := range d.list {
		all = all && at.cordoned
		it = it || at.store == store && at.cordoned
	}
	return it, all
}

// pick chooses the directory for a new shard: the uncordoned one with the most free space. Among directories with about the
// same free space it prefers the one with the fewest shards, because two directories on one file system differ only by what
// other programs wrote between the measurements. A shard uses no space before its first append, so pick reserves a segment for
// it at once; otherwise all shards of a topic would go to one disk.
func (d *Set) pick(segmentBytes int64) *directory {
	if len(d.list) == 1 {
		return d.list[0]
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	roomiest := d.list[0]
	for _, at := range d.list {
		at.look(segmentBytes)
		if roomiest.cordoned && !at.cordoned || at.room > roomiest.room && at.cordoned == roomiest.cordoned {
			roomiest = at
		}
	}
	best := roomiest
	for _, at := range d.list {
		if at.cordoned == roomiest.cordoned && at.room >= roomiest.room-roomiest.room/sameRoom && at.shards < best.shards {
			best = at
		}
	}
	best.room -= segmentBytes
	best.shards++
	return best
}

// look refreshes the directory's room, at most once per roomInterval: the free space, less one segment for each shard that has
// none yet.
func (at *directory) look(segmentBytes int64) {
	if now := time.Now(); at.looked.IsZero() || now.Sub(at.looked) > roomInterval {
		at.looked = now
		shards, unwritten := at.store.Count()
		at.shards = shards
		free, err := int64(0), at.store.Stalled()
		if err == nil {
			free, err = at.store.Free()
		}
		if err != nil {
			at.room = math.MinInt64 / 2
			return
		}
		at.room = free - int64(unwritten)*segmentBytes
	}
}
