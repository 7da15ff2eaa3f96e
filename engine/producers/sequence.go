package producers

import (
	"fmt"
	"math"

	"millrace/engine/model"
)

// CheckSequence returns the earlier batch of which an append is a duplicate, if any, or the reason to refuse it. known says whether
// the producer has a state. The batch is valid until the table changes.
func (t *stateSet) CheckSequence(h *model.AppendHeader) (repeated *Batch, known bool, err error) {
	p := t.byID[h.ProducerID]
	repeated, err = p.check(h)
	return repeated, p != nil, err
}

// check validates an append before it is written, by the rules of Kafka's ProducerAppendInfo. It returns the earlier batch of
// which the append is a duplicate, if any. p may be nil. Errors: ErrInvalidProducerEpoch, ErrOutOfOrderSequence.
func (p *state) check(h *model.AppendHeader) (*Batch, error) {
	if p == nil {
		return nil, nil // An unknown, expired or evicted producer may begin with any sequence; FirstBatches says when.
	}
	if h.ProducerEpoch < p.newestEpoch() {
		return nil, fencedProducer(h.ProducerID, h.ProducerEpoch, p.newestEpoch())
	}
	// p.epoch is that of the producer's batches, or -1 if only a marker is known. newestEpoch counts the marker too.
	if h.ProducerEpoch > p.epoch && p.epoch >= 0 {
		if h.BaseSequence != 0 {
			return nil, fmt.Errorf("%w: producer %d begins epoch %d with sequence %d", ErrOutOfOrderSequence,
				h.ProducerID, h.ProducerEpoch, h.BaseSequence)
		}
		return nil, nil
	}

	if len(p.batches) == 0 {
		return nil, nil
	}
	for i := range p.batches {
		if b := &p.batches[i]; b.baseSequence == h.BaseSequence && b.lastSequence == h.LastSequence {
			return b, nil
		}
	}

	last := p.batches[len(p.batches)-1].lastSequence
	if h.BaseSequence != NextSequence(last, 1) { //rule: sequences have no gaps; off: false
		return nil, fmt.Errorf("%w: producer %d epoch %d sends sequence %d after %d", ErrOutOfOrderSequence,
			h.ProducerID, h.ProducerEpoch, h.BaseSequence, last)
	}
	return nil, nil
}

// NextSequence adds n to a sequence; 0 follows 2^31-1.
func NextSequence(sequence, n int32) int32 { return int32(uint32(sequence+n) & math.MaxInt32) }
