package datadir

import (
	"errors"

	"millrace/engine"
	"millrace/engine/model"
)

// Evidence says how much a replica still has of what it confirmed. More is better.
type Evidence = engine.Evidence

// The levels of Evidence.
const (
	Lost   = engine.Lost
	Synced = engine.Synced
	Intact = engine.Intact
)

// Evidence judges an ensured shard against the broker's last registration. A shard without files may have been in any
// directory, so the worst one counts. It may block.
func (d *Set) Evidence(id model.ShardID, previousBrokerEpoch int64) Evidence {
	if sh := d.Shard(id); sh != nil && sh.HasFiles() {
		return sh.Store().Evidence(id, previousBrokerEpoch)
	}
	worst := Intact
	for _, at := range d.list {
		worst = min(worst, at.store.Evidence(id, previousBrokerEpoch))
	}
	return worst
}

// Registered records that the cluster has acted on the evidence. Call it before replicas confirm anything under
// brokerEpoch. After an error the broker may go on: that directory is Lost at the next start. It blocks.
func (d *Set) Registered(brokerEpoch int64) error {
	var errs []error
	for _, at := range d.list {
		errs = append(errs, at.store.Registered(brokerEpoch))
	}
	return errors.Join(errs...)
}
