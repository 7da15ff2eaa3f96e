package mirror

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/node/partition"
	"millrace/node/tier"
	"millrace/packed"
)

// tailOffsets is how many of a log's last offsets are compared with the source's. A source that was truncated and written again
// differs in all of them.
const tailOffsets = 8

// tail holds digests of a log's last records. Records are compared rather than batches, which either side may have cut or compacted.
type tail struct {
	from    int64
	digests map[int64][sha256.Size]byte
}

func digest(r *model.Record, timestamp int64) [sha256.Size]byte {
	h := sha256.New()
	h.Write(binary.AppendVarint(nil, timestamp))
	for _, field := range [][]byte{r.Key, r.Value, r.Headers} {
		h.Write(binary.AppendVarint(nil, int64(len(field))))
		h.Write(field)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// readTail computes the digests of the last records below end. It blocks.
func readTail(log tier.Log, end int64) (t tail, err error) {
	t = tail{max(end-tailOffsets, log.State().LogStart), map[int64][sha256.Size]byte{}}
	var reader partition.Reader
	for next := t.from; next < end; {
		scan := partition.Scan{From: next, To: end, Isolation: partition.ReadUncommitted, BytesMax: partitionBytesMax, Blocking: true}
		next, err = reader.Scan(log, scan, t)
		if err != nil {
			return t, fmt.Errorf("read the copy's last records: %w", err)
		}
	}
	return t, nil
}

// Visit implements partition.Visitor.
func (t tail) Visit(r *partition.Record) bool {
	t.digests[r.Offset] = digest(&r.Record, r.TimestampDelta)
	return true
}

// firstDifference returns the first offset at or above from where a batch's record differs from the log's, or -1 if there is
// none.
func (t tail) firstDifference(batches *recordbatch.Copier, b *recordbatch.Batch, from int64) (offset int64, err error) {
	offset = -1
	if err := batches.Open(b, from, packed.Method{}); err != nil {
		return offset, err
	}
	err = batches.Records(func(r *model.Record, timestamp int64) {
		if own, has := t.digests[r.Offset]; has && offset < 0 && own != digest(r, timestamp) {
			offset = r.Offset
		}
	})
	return offset, err
}
