package producers

import (
	"slices"
	"testing"
)

func TestStateRoundTrip(t *testing.T) {
	var p state
	batches := []Batch{{1, 2, 3, 4, 5}, {6, 7, 8, 9, 10}}
	err := p.parseEntry(producerKey(9), appendProducerValue(nil, 3, 4, batches, nil))
	if err != nil || p.id != 9 || p.epoch != 3 || p.seen != 4 || !slices.Equal(p.batches, batches) {
		t.Errorf("producer %+v, %v", p, err)
	}
}

func FuzzStoredState(f *testing.F) {
	f.Add(producerKey(4), appendProducerValue(nil, 1, 2, []Batch{{1, 2, 3, 4, 5}}, nil))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		var p state
		if p.parseEntry(key, value) == nil && len(p.batches) > BatchesMax {
			t.Fatalf("%d batches", len(p.batches))
		}
	})
}
