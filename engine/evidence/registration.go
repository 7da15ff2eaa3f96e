package evidence

import (
	"encoding/hex"
	"slices"

	"millrace/engine/model"
)

// AttemptsMax bounds the evidence file in a crash loop. One is too few, since a dead run's registration may be committed late.
const AttemptsMax = 16

// CountsFor reports whether there is any evidence for a broker epoch.
func (k *Keeper) CountsFor(brokerEpoch int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.file.BrokerEpoch == brokerEpoch && k.file.Level > Lost
}

// Registering durably notes that a run is about to register, so that a later run can adopt its registration.
func (k *Keeper) Registering(incarnation [16]byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	attempts := append(k.file.Attempts, hex.EncodeToString(incarnation[:]))
	k.file.Attempts = attempts[max(0, len(attempts)-AttemptsMax):]
	k.changed = true
	return k.saveLocked()
}

// Adopt makes the evidence count for a broker epoch, if Registering has noted the run that got it.
func (k *Keeper) Adopt(brokerEpoch int64, incarnation [16]byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file.BrokerEpoch == brokerEpoch {
		return
	}

	own := slices.Contains(k.file.Attempts, hex.EncodeToString(incarnation[:]))
	if own { //rule: only an own registration is adopted; off: true
		k.file.BrokerEpoch = brokerEpoch
		k.file.Attempts = nil
		k.changed = true
	}
}

// Registered durably begins a broker epoch, in which all shards but the damaged ones are Intact.
func (k *Keeper) Registered(brokerEpoch int64, damaged []model.ShardID) error {
	lost := make(map[string]bool)
	for _, id := range damaged {
		lost[id.String()] = true
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.file = evidenceFile{
		Version:     evidenceVersion,
		BrokerEpoch: brokerEpoch,
		BootID:      k.opts.BootID,
		Device:      k.place.Device,
		Inode:       k.place.Inode,
		Level:       Intact,
		Lost:        lost,
	}
	k.changed = true
	k.registered = true
	k.active.Store(true)
	return k.saveLocked()
}
