package engine

import (
	"errors"

	"millrace/engine/evidence"
	"millrace/engine/model"
)

// Evidence returns the evidence level of a shard, or of the directory alone if the shard is not in this store. It may block.
func (s *Store) Evidence(id model.ShardID, brokerEpoch int64) evidence.Level {
	sh := s.Shard(id)
	if s.Failed() != nil || (sh != nil && sh.needsNewCopy() != nil) {
		return evidence.Lost
	}
	return s.evidence.Level(id, brokerEpoch)
}

// MayBeSnapshot reports whether a member's directory has been through a power failure or was copied while in use, and has not been
// registered since. A restored snapshot looks like either. It may block.
func (s *Store) MayBeSnapshot() bool {
	return s.evidence.Lowered()
}

// Registering records that a run is about to replace the registration of previousEpoch, so that the evidence survives if the run
// dies before Registered. It blocks.
func (s *Store) Registering(previousEpoch int64, incarnation [16]byte) error {
	if !s.evidence.CountsFor(previousEpoch) || s.Failed() != nil {
		return nil
	}
	if err := s.prepareEpoch(); err != nil {
		return err
	}
	return s.evidence.Registering(incarnation)
}

// AdoptRegistration carries the evidence over to a registration that a run on this directory has made but not recorded. It ignores
// any other registration, and never raises the level. It may block.
func (s *Store) AdoptRegistration(brokerEpoch int64, incarnation [16]byte) {
	s.evidence.Adopt(brokerEpoch, incarnation)
}

// Registered records that the cluster has acted on the evidence, and resets the evidence to Intact under brokerEpoch. A failed
// directory is skipped and stays Lost. So does each shard that needs a new copy of its log. It blocks.
func (s *Store) Registered(brokerEpoch int64) error {
	if s.Failed() != nil {
		return nil
	}

	var lost []model.ShardID
	for _, sh := range s.all() {
		if sh.needsNewCopy() != nil {
			lost = append(lost, sh.id)
		}
	}

	if err := s.prepareEpoch(); err != nil {
		return err
	}
	return s.evidence.Registered(brokerEpoch, lost)
}

// prepareEpoch must succeed before the evidence file can count for a new broker epoch. An error fails the store.
func (s *Store) prepareEpoch() error {
	// Remove the clean-stop mark, or a backup taken from now on would look like a complete directory.
	return errors.Join(s.markUnclean(), s.SyncRecovered())
}
