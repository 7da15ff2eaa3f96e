package engine

import (
	"encoding/hex"
	"errors"
	"slices"
)

// attemptsMax bounds the evidence file in a crash loop. One is too few, since a dead run's registration may be committed late.
const attemptsMax = 16

// Registering records that a run is about to replace the registration of previousEpoch, so that the evidence survives if the run
// dies before Registered. It blocks.
func (s *Store) Registering(previousEpoch int64, incarnation [16]byte) error {
	w := &s.evidence
	w.mu.Lock()
	current := w.file.BrokerEpoch == previousEpoch && w.file.Level > Lost
	w.mu.Unlock()
	if !current || s.Failed() != nil {
		return nil
	}
	if err := s.prepareEpoch(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	attempts := append(w.file.Attempts, hex.EncodeToString(incarnation[:]))
	w.file.Attempts, w.changed = attempts[max(0, len(attempts)-attemptsMax):], true
	return w.saveLocked()
}

// AdoptRegistration carries the evidence over to a registration that a run on this directory has made but not recorded. It ignores
// any other registration, and never raises the level. It may block.
func (s *Store) AdoptRegistration(brokerEpoch int64, incarnation [16]byte) {
	w := &s.evidence
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.BrokerEpoch != brokerEpoch &&
		slices.Contains(w.file.Attempts, hex.EncodeToString(incarnation[:])) { //rule: only an own registration is adopted; off: true
		w.file.BrokerEpoch, w.file.Attempts, w.changed = brokerEpoch, nil, true
	}
}

// Registered records that the cluster has acted on the evidence, and resets the evidence to Intact under brokerEpoch. A failed
// directory is skipped and stays Lost. It blocks.
func (s *Store) Registered(brokerEpoch int64) error {
	if s.Failed() != nil {
		return nil
	}
	lost := make(map[string]bool)
	for _, sh := range s.all() {
		if sh.damaged() != nil {
			lost[sh.id.String()] = true
		}
	}
	if err := s.prepareEpoch(); err != nil {
		return err
	}
	w := &s.evidence
	w.mu.Lock()
	defer w.mu.Unlock()
	w.file = evidenceFile{Version: evidenceVersion, BrokerEpoch: brokerEpoch, BootID: s.opts.BootID,
		Device: s.place.Device, Inode: s.place.Inode, Level: Intact, Lost: lost}
	w.changed, w.registered = true, true
	w.active.Store(true)
	return w.saveLocked()
}

// prepareEpoch must succeed before the evidence file can count for a new broker epoch. An error fails the store.
func (s *Store) prepareEpoch() error {
	// Remove the clean-stop mark, or a backup taken from now on would look like a complete directory.
	return errors.Join(s.markUnclean(), s.SyncRecovered())
}
