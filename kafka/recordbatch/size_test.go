package recordbatch

import (
	"testing"

	"millrace/engine/model"
)

func TestServedSizeIsClose(t *testing.T) {
	for _, count := range []int{1, 2, 50, 900, 20_000} {
		for _, size := range []int{0, 10, 60, 100, 1000} {
			stored := storeBatch(t, plainBatch(count, min(size, 2_000_000/count)), 0)
			in := Input{Span: stored, Identity: testIdentity, UpTo: int64(count), MaxBytes: 1 << 30}
			served, err := AppendBatches(nil, &in, new(Result))
			var h model.AppendHeader
			if err != nil || h.Parse(stored, testIdentity) != nil {
				t.Fatal(err)
			}
			if miss := int(ServedSize(&h)) - len(served); miss < -2*count || miss > 2*count {
				t.Errorf("%d records of %d bytes take %d, and the estimate is off by %d", count, size, len(served), miss)
			}
			if least := int(LeastServedSize(&h)); least < 1 || least > len(served) {
				t.Errorf("%d records of %d bytes take %d, and the low estimate is %d", count, size, len(served), least)
			}
		}
	}
}
