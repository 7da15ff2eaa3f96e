package producers

import (
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
)

// exportedProducersMax limits the result of EncodeBelow to 2 MB, and with it the time for which appends are blocked.
const exportedProducersMax = 10_000

// EncodeBelow encodes what the most recently active producers have written below an offset, for ParseInherited. It leaves out a
// producer whose remembered batches all reach that offset.
func (l *Table) EncodeBelow(offset int64) (encoded []byte) {
	visited := 0
	for p := l.tail; p != nil && visited < exportedProducersMax; p = p.prev {
		visited++

		batches := p.batches
		firstAbove := slices.IndexFunc(batches, func(b Batch) bool { return b.lastOffset >= offset })
		if firstAbove == 0 {
			continue // The producer's epoch may have begun above offset.
		}
		if firstAbove > 0 {
			batches = batches[:firstAbove]
		}

		marker := p.marker
		if marker != nil && marker.offset >= offset {
			marker = nil
		}
		encoded = appendProducer(encoded, p.id, p.epoch, p.seen, batches, marker)
	}
	return encoded
}

// Inherited is the producers that an empty log takes over from the log that it continues.
type Inherited []*state

// ParseInherited decodes the result of EncodeBelow.
func ParseInherited(encoded []byte) (Inherited, error) {
	var states Inherited
	var p state
	for rest := encoded; len(rest) > 0; {
		var e indexstore.StateEntry
		e, rest = logstate.CutPacked(rest)
		if err := p.parseEntry(e.Key, e.Value); err != nil {
			return nil, err
		}
		states = append(states, p.clone())
	}

	slices.Reverse(states) // A table lists the least recently active first.
	return states, nil
}

// Inherit gives an empty log the states of the log that it continues, and returns them packed.
func (l *Table) Inherit(states Inherited) (packed []byte) {
	for _, p := range states {
		if l.byID[p.id] == nil {
			p.saved = true
			l.insert(p)
			packed = appendProducer(packed, p.id, p.epoch, p.seen, p.batches, p.marker)
		}
	}
	return packed
}
