//go:build sim

package scenario

import (
	"slices"
	"strings"
	"time"

	"millrace/sim/heap"
)

var brokerHeap = heap.Rules{
	Enters: func(pkg string) bool {
		name, ours := strings.CutPrefix(pkg, "millrace/")
		return ours && !slices.ContainsFunc([]string{"sim/", "test/", "diskio/disktest"}, func(p string) bool { return strings.HasPrefix(name, p) })
	},
	Reused: []string{
		// An object that is taken from a free list stays in its array, and mostly returns to it.
		"kafka.loop.freeExchanges", "kafka.loop.freeFetches", "kafka.loop.freeProduces", "kafka.loop.freeParkings",
		"kafka.fetchRequest.slots", "kafka.loop.keys", "purgatory.Set.found", "fanout.Router.matches",
	},
	Lazy: []string{
		// The next request or round overwrites these.
		"node.Lookup.views", "node.Lookup.last", "kafka.loop.keys", "kafka.probedShard.shard", "purgatory.Wait.Owner", "purgatory.Set.found",
		"engine.syncGroup.shards", "engine.syncGroup.segments", "engine.syncGroup.handles", "replication.lease.shard",
		// These let go within minutes, or when they need the room.
		"engine.dirtyShard.shard", "journal.file.needs", "tier.Service.cache", "tier.Service.substitutes",
		"tier.uploader.chains",
	},
}

// wantAtRest expects each running node to settle into the invariants of an idle broker. No request may be in progress, except long
// polls. Some invariants read the clock, so the hosts must have no drift.
func (e *exact) wantAtRest() {
	e.T.Helper()
	for _, n := range e.running() {
		found := heap.Check(n.Opened, brokerHeap)
		for pause := 10 * time.Millisecond; found != nil && pause < settleMax; pause *= 2 {
			time.Sleep(pause) // Background work ends.
			found = heap.Check(n.Opened, brokerHeap)
		}
		if found != nil {
			e.T.Errorf("node %d is idle, and is not at rest:\n%s", n.ID, strings.Join(found[:min(len(found), 10)], "\n"))
		}
	}
}
