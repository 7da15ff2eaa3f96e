package wire

import "testing"

func TestTheConsumerNoticesAMissingBatch(t *testing.T) {
	batchAt := func(offset byte) []byte {
		batch, _ := AppendBatch(nil, [][]byte{{1}, {2}}, 0, nil)
		batch[7] = offset
		return batch
	}
	if got, err := advance(4, append(append(batchAt(4), batchAt(6)...), batchAt(8)[:20]...)); got != 8 || err != nil {
		t.Errorf("two batches and a cut one end at %d, want 8: %v", got, err)
	}
	if _, err := advance(4, append(batchAt(4), batchAt(8)...)); err == nil {
		t.Error("a gap passes")
	}
}
