package engine

import (
	"fmt"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/setaside"
)

// exportedProducersMax limits the result of ProducersBelow to 2 MB, and with it the time for which appends are blocked.
const exportedProducersMax = 10_000

// ProducersBelow encodes the producer state needed by a log that begins at offset: each producer's last batches below it, as
// far as the shard still has them. If there are too many producers, it keeps the most recently active.
func (sh *Shard) ProducersBelow(offset int64) (encoded []byte) {
	sh = sh.lockCurrent()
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
		encoded = appendProducer(encoded, p.id, p.epoch, p.seen, batches, marker)
	}
	return encoded
}

// Restart is Reset for a log that continues another log from start. producers is the result of the other's
// ProducersBelow(start). No record could rebuild that state, so it is stored in one commit with the log start.
func (sh *Shard) Restart(start int64, producers []byte) error {
	var states []*producerState
	var p producerState
	for rest := producers; len(rest) > 0; {
		var e indexstore.StateEntry
		e, rest = logstate.CutPacked(rest)
		if err := p.parseEntry(e.Key, e.Value); err != nil {
			return fmt.Errorf("restart shard %s: %w", sh.id, err)
		}
		states = append(states, p.clone())
	}
	slices.Reverse(states)
	return sh.reset(start, setaside.MovedSuffix, states)
}

// inheritProducersLocked gives an empty log the states of the log that it continues, and returns them packed.
func (sh *Shard) inheritProducersLocked(states []*producerState) (packed []byte) {
	for _, p := range states {
		if sh.producers.byID[p.id] == nil {
			p.saved = true
			sh.producers.insert(p)
			packed = appendProducer(packed, p.id, p.epoch, p.seen, p.batches, p.marker)
		}
	}
	return packed
}
