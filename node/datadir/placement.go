package datadir

import (
	"math"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
)

// roomInterval is how long a measurement of a directory's free space is cached.
const roomInterval = time.Second

// sameRoom sets the tolerance of placement: a directory within 1/sameRoom of the most free space counts as equally free.
const sameRoom = 64

// nearlyFull is the fraction, 1/nearlyFull, of a file system that must be spare for it not to count as nearly full.
const nearlyFull = 10

// preferredMax bounds the wishes that Prefer keeps. Beyond it, all earlier ones are forgotten.
const preferredMax = 1 << 18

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

// Prefer names the store for a shard that this broker does not have yet, so that it need not be copied twice. The wish is
// ignored if the store is cordoned, unwritable or full when the shard arrives, and does not outlast a restart.
func (d *Set) Prefer(id model.ShardID, store *engine.Store) {
	if len(d.forRecords()) == 1 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.preferred == nil || len(d.preferred) >= preferredMax {
		d.preferred = make(map[model.ShardID]*engine.Store)
	}
	d.preferred[id] = store
}

// pick chooses the directory for a new shard. A shard uses no space before its first append, so pick reserves a segment for it
// at once; otherwise all shards of a topic would go to one disk.
func (d *Set) pick(id model.ShardID, segmentBytes int64) *directory {
	if list := d.forRecords(); len(list) == 1 {
		return list[0]
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, at := range d.forRecords() {
		at.look(segmentBytes)
	}
	best := roomiest(d.candidates(segmentBytes))
	if store, ok := d.preferred[id]; ok {
		delete(d.preferred, id)
		for _, at := range d.list {
			if at.store == store && !at.cordoned && at.spare > 0 {
				best = at
			}
		}
	}
	best.room -= segmentBytes
	best.shards++
	return best
}

// candidates returns the directories that may get a new shard; there is at least one. It leaves out those that are cordoned,
// unless all are, and those that are nearly full beside a better one. That is judged by the space that is really spare: the
// segments reserved for empty shards soon exceed any disk, and would make a full one look as good as the others.
func (d *Set) candidates(segmentBytes int64) []*directory {
	open := slices.DeleteFunc(slices.Clone(d.forRecords()), func(at *directory) bool { return at.cordoned })
	if len(open) == 0 {
		open = d.forRecords()
	}
	low := func(at *directory) bool { return at.spare < max(segmentBytes, at.total/nearlyFull) }
	return slices.DeleteFunc(slices.Clone(open), func(at *directory) bool {
		return low(at) && slices.ContainsFunc(open, func(other *directory) bool {
			return other.spare > at.spare && (!low(other) || other.spare/2 > at.spare)
		})
	})
}

// roomiest returns the directory with the most room. Among those with about the same room it prefers the one with the fewest
// shards, because two directories on one file system differ only by what other programs wrote between the measurements.
func roomiest(list []*directory) *directory {
	most := list[0]
	for _, at := range list {
		if at.room > most.room {
			most = at
		}
	}
	best := most
	for _, at := range list {
		if at.room >= most.room-most.room/sameRoom && at.shards < best.shards {
			best = at
		}
	}
	return best
}

// look takes the store's last measurement, at most once per roomInterval. It runs while Raft applies a change, so it must not ask the
// disk. A directory that takes no writes counts as fuller than any other.
func (at *directory) look(segmentBytes int64) {
	if now := time.Now(); at.looked.IsZero() || now.Sub(at.looked) > roomInterval {
		at.looked = now
		shards, unwritten := at.store.Count()
		at.shards = shards
		if at.store.Unwritable() != nil || at.store.AwaitsVerdict() {
			at.spare, at.room = math.MinInt64/2, math.MinInt64/2
			return
		}
		at.spare, at.total = at.store.LastSpace()
		at.room = at.spare - int64(unwritten)*segmentBytes
	}
}
