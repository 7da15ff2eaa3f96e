package engine

import (
	"fmt"
	"slices"

	"millrace/engine/model"
)

// sequencer is an idempotent producer in one of its epochs, each of which has its own sequence numbers.
type sequencer struct {
	producerID int64
	epoch      int16
}

func (a *Append) sequenced() bool { return a.Header.ProducerID >= 0 && a.Header.BaseSequence >= 0 }

// checkIntact returns an error if an append lies in known damage. The high watermark does not prove that a replica has it, since a
// leader that nobody can replace sends its followers placeholders. The later batches of a producer that was refused are refused too,
// because librdkafka counts all earlier batches as delivered once a later one is acknowledged. The refused producer is remembered with
// the damage for that purpose.
func (sh *Shard) checkIntact(a *Append) error {
	if a.Header.Kind == model.KindControl { // Markers are rebuilt.
		return nil
	}

	producer := sequencer{producerID: a.Header.ProducerID, epoch: a.Header.ProducerEpoch}
	l := &sh.damage
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.list {
		d := &l.list[i]
		refused := slices.Contains(d.refused, producer)
		before := a.LastOffset < d.Base
		after := a.BaseOffset >= d.End
		if before || (after && !refused) || !d.current() {
			continue
		}

		if a.sequenced() && !refused {
			d.refused = append(d.refused, producer)
		}
		if a.Duplicate && d.State == DamageLost { // Under the same sequence it would be a duplicate forever.
			return fmt.Errorf("%w: %v, and no replica has them", ErrOutOfOrderSequence, ErrDamagedAppend)
		}
		return ErrDamagedAppend
	}
	return nil
}

// retryBehindDamageLocked fails the waiting appends of idempotent producers, which then retry, if the high watermark is about to pass
// damage. The damaged batch may have timed out already, and only its retry tells checkIntact whose it is.
func (sh *Shard) retryBehindDamageLocked(d *deliverer, high int64) {
	from := sh.highWatermark.Load()
	l := &sh.damage
	l.mu.Lock()
	passes := slices.ContainsFunc(l.list, func(known Damage) bool { return from < known.End && known.Base < high && known.current() })
	l.mu.Unlock()
	if passes {
		sh.failWaitingLocked(d, ErrDamagedAppend, (*Append).sequenced)
	}
}
