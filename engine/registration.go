package engine

import (
	"encoding/hex"
	"slices"

	"millrace/engine/model"
)

// attemptsMax bounds the evidence file in a crash loop. One is too few, since a dead run's registration may be committed late.
const attemptsMax = 16

// CountsFor reports whether there is any evidence for a broker epoch.
func (w *evidenceKeeper) CountsFor(brokerEpoch int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.BrokerEpoch == brokerEpoch && w.file.Level > Lost
}

// Registering durably notes that a run is about to register, so that a later run can adopt its registration.
func (w *evidenceKeeper) Registering(incarnation [16]byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	attempts := append(w.file.Attempts, hex.EncodeToString(incarnation[:]))
	w.file.Attempts, w.changed = attempts[max(0, len(attempts)-attemptsMax):], true
	return w.saveLocked()
}

// Adopt makes the evidence count for a broker epoch, if Registering has noted the run that got it.
func (w *evidenceKeeper) Adopt(brokerEpoch int64, incarnation [16]byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.BrokerEpoch != brokerEpoch &&
		slices.Contains(w.file.Attempts, hex.EncodeToString(incarnation[:])) { //rule: only an own registration is adopted; off: true
		w.file.BrokerEpoch, w.file.Attempts, w.changed = brokerEpoch, nil, true
	}
}

// Registered durably begins a broker epoch, in which all shards but the damaged ones are Intact.
func (w *evidenceKeeper) Registered(brokerEpoch int64, damaged []model.ShardID) error {
	lost := make(map[string]bool)
	for _, id := range damaged {
		lost[id.String()] = true
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.file = evidenceFile{Version: evidenceVersion, BrokerEpoch: brokerEpoch, BootID: w.opts.BootID,
		Device: w.place.Device, Inode: w.place.Inode, Level: Intact, Lost: lost}
	w.changed, w.registered = true, true
	w.active.Store(true)
	return w.saveLocked()
}
