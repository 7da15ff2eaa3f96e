package datadir

import (
	"errors"
	"slices"

	"millrace/engine/evidence"
	"millrace/engine/model"
)

// Evidence says how much of the data that a replica acknowledged it is known to still have. Higher is better.
type Evidence = evidence.Level

// The levels of Evidence.
const (
	Lost   = evidence.Lost
	Synced = evidence.Synced
	Intact = evidence.Intact
)

// Evidence returns the Evidence of a shard, on which Ensure must have been called, relative to the broker's last registration.
// A shard without files may have been in any directory for records, so it gets the lowest level of those. It may block.
func (d *Set) Evidence(id model.ShardID, previousBrokerEpoch int64) Evidence {
	if sh := d.Shard(id); sh != nil && sh.HasFiles() {
		return sh.Store().Evidence(id, previousBrokerEpoch)
	}
	worst := Intact
	for _, at := range d.forRecords() {
		worst = min(worst, at.store.Evidence(id, previousBrokerEpoch))
	}
	return worst
}

// MayBeSnapshot reports whether the directory with the cluster state may have been restored from a snapshot. It may block.
func (d *Set) MayBeSnapshot() bool { return d.list[0].store.MayBeSnapshot() }

// Killed reports whether a directory for records looks as after a kill, so that its logs count as complete. One that was rolled back
// in place looks the same, whatever has happened to the other volumes. It may block.
func (d *Set) Killed() bool {
	return slices.ContainsFunc(d.forRecords(), func(at *directory) bool { return !at.store.Clean() && !at.store.MayBeSnapshot() })
}

// Registering lets the next run adopt the registration that this one is about to propose. After an error the broker may continue.
// It blocks.
func (d *Set) Registering(previousBrokerEpoch int64, incarnation [16]byte) error {
	var errs []error
	for _, at := range d.list {
		errs = append(errs, at.store.Registering(previousBrokerEpoch, incarnation))
	}
	return errors.Join(errs...)
}

// AdoptRegistration makes the evidence count for the broker's last registration, if its run died between Registering and
// Registered. It may block.
func (d *Set) AdoptRegistration(brokerEpoch int64, incarnation [16]byte) {
	for _, at := range d.list {
		at.store.AdoptRegistration(brokerEpoch, incarnation)
	}
}

// Registered records that the cluster has acted on the evidence. Call it before replicas acknowledge anything under
// brokerEpoch. After an error the broker may continue; the directory that failed counts as Lost at the next start. It blocks.
func (d *Set) Registered(brokerEpoch int64) error {
	var errs []error
	for _, at := range d.list {
		errs = append(errs, at.store.Registered(brokerEpoch))
	}
	return errors.Join(errs...)
}

// SyncRecovered fsyncs what a kill has left unsynced in shards with flush.messages=1. In a cluster Registered does that. It blocks.
func (d *Set) SyncRecovered() {
	for _, at := range d.list {
		at.store.SyncRecovered() // A store that fails logs why, and the others go on.
	}
}
