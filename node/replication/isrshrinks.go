package replication

import (
	"slices"
	"sync"
	"sync/atomic"

	"millrace/meta/cluster"
)

// Exits counts the followers that leave the ISRs of the partitions led here, so that an alert can tell flapping from planned work.
// A replica that a reassignment removes does not count. It is safe for concurrent use.
type Exits struct {
	// Unplanned leaves out followers that stop or restart. A node that crashes and is back before the controller misses it fences
	// its previous run as a clean stop does, so such a crash shows only in Of.
	Unplanned atomic.Int64

	byFollower sync.Map // node id to *atomic.Int64
}

// Of returns how often a follower has left an ISR, cleanly or not.
func (e *Exits) Of(nodeID int32) int64 {
	if exits, ok := e.byFollower.Load(nodeID); ok {
		return exits.(*atomic.Int64).Load()
	}
	return 0
}

func (e *Exits) count(image *cluster.Image, previousISR []int32, state *cluster.Partition) {
	for _, id := range previousISR {
		if slices.Contains(state.ISR, id) || !slices.Contains(state.Replicas, id) {
			continue
		}
		exits, _ := e.byFollower.LoadOrStore(id, new(atomic.Int64))
		exits.(*atomic.Int64).Add(1)
		if b := image.Broker(id); b != nil && !b.Stopped {
			e.Unplanned.Add(1)
		}
	}
}
