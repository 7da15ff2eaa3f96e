package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// exportedProducersMax limits the result of ProducersBelow to 2 MB, and with it the time for which appends are blocked.
const exportedProducersMax = 10_000

// ProducersBelow encodes the producer state needed by a log that begins at offset: each producer's last batches below it, as
// far as the shard still has them. If there are too many producers, it keeps the most recently active.
func (sh *Shard) ProducersBelow(offset int64) (encoded []byte) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for p, n := sh.producers.tail, 0; p != nil && n < exportedProducersMax; p, n = p.prev, n+1 {
		batches, marker := p.batches, p.marker
		if i := slices.IndexFunc(batches, func(b producerBatch) bool { return b.lastOffset >= offset }); i == 0 {
			continue // its epoch may have begun above offset
		} else if i > 0 {
			batches = batches[:i]
		}
		if marker != nil && marker.offset >= offset {
			marker = nil
		}
		encoded = append(binary.BigEndian.AppendUint64(encoded, uint64(p.id)), 0)
		at := len(encoded)
		encoded = appendProducerValue(encoded, p.epoch, p.seen, batches, marker)
		encoded[at-1] = byte(len(encoded) - at)
	}
	return encoded
}

// Restart is Reset for a log that continues another log from start. producers is the result of the other's
// ProducersBelow(start). No record could rebuild that state, so it is checkpointed at once.
func (sh *Shard) Restart(start int64, producers []byte) error {
	if err := sh.resetWith(start, producers); err != nil || len(producers) == 0 {
		return err
	}
	sh.rollAndWait() // A checkpoint needs a segment.
	return sh.store.checkpointer.checkpointSome([]*Shard{sh})
}

// resetWith is Reset with a producer state, which is then only in memory.
func (sh *Shard) resetWith(start int64, producers []byte) error {
	var states []producerState
	for b := producers; len(b) > 0; {
		if len(b) < 9 || len(b) < 9+int(b[8]) {
			return fmt.Errorf("producers for shard %s: %w", sh.id, ErrCorrupt)
		}
		end := 9 + int(b[8])
		p, err := parseProducer(b[:8], b[9:end])
		if err != nil {
			return err
		}
		states, b = append(states, p), b[end:]
	}
	if err := sh.Reset(start); err != nil {
		return err
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, from := range slices.Backward(states) {
		if sh.producers.byID[from.id] == nil {
			p := sh.producers.add(from.id)
			p.epoch, p.seen, p.batches, p.marker = from.epoch, from.seen, from.batches, from.marker
			sh.producers.mark(p)
		}
	}
	return nil
}
