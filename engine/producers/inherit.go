package producers

import (
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
)

// exportedProducersMax limits the result of EncodeBelow to 2 MB, and with it the time for which appends are blocked.
const exportedProducersMax = 10_000

// EncodeBelow encodes what the most recently active producers have written below an offset, for ParseInherited.
func (l *Table) EncodeBelow(offset int64) (encoded []byte) {
	for p, n := l.tail, 0; p != nil && n < exportedProducersMax; p, n = p.prev, n+1 {
		batches, marker := p.batches, p.marker
		if i := slices.IndexFunc(batches, func(b Batch) bool { return b.lastOffset >= offset }); i == 0 {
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
	slices.Reverse(states)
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
