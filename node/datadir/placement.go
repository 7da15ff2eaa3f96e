package datadir

import (
	"math"
	"time"

	"millrace/engine"
)

// roomInterval is how long the room of a directory is believed.
const roomInterval = time.Second

// sameRoom is the part of the most room by which another may be smaller and counts as much.
const sameRoom = 64

// Cordoned tells whether a store gets no new partitions, and whether none of all does.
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

// pick chooses where a new shard goes: to the directory with the most room of those that are not cordoned, and of those
// with about as much to the one with the fewest shards: two directories of one file system differ by what other
// programs write and free between two looks. Since a shard takes none before its first append, a segment is put aside
// for it at once, or all shards of a topic would go to one disk.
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

// look finds the room once in a while: what is free less a segment for each shard without one.
func (at *directory) look(segmentBytes int64) {
	if now := time.Now(); at.looked.IsZero() || now.Sub(at.looked) > roomInterval {
		at.looked = now
		shards, unwritten := at.store.Count()
		at.shards = shards
		free, err := at.store.Free()
		if err != nil {
			at.room = math.MinInt64 / 2
			return
		}
		at.room = free - int64(unwritten)*segmentBytes
	}
}
