//go:build sim

package scenario

import (
	"slices"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// On a real disk, the kernel's readahead decides by chance which pages are cold.
func TestE27CatchUpFromDiskIsNotPadded(t *testing.T) {
	const partitions, records, fetchBytes = 4, 16_000, 1 << 20
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, conn := n.NewTopic(s.T, partitions, nil), bt.Dial(s.T, n.Addr)
		from, batch := make([]bt.FetchFrom, partitions), bt.Pick(8, 32, 125)
		for p := range from {
			from[p] = bt.FetchFrom{Partition: int32(p), BytesMax: fetchBytes}
			for range records / batch {
				conn.MustProduce(topic, int32(p), bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 500)}, batch)...))
			}
		}
		sent, wasted := 0, 0
		for slices.ContainsFunc(from, func(f bt.FetchFrom) bool { return f.Offset < records }) {
			for _, path := range segmentsOf(n) {
				s.Check(n.Disk().Evict(path))
			}
			for p, part := range conn.FetchParts(bt.FetchRequest(12, 0, topic, from...)) {
				batches, err := bt.DecodeBatches(part.RecordBatches)
				s.Check(err)
				sent, wasted = sent+len(part.RecordBatches), wasted+len(part.RecordBatches)
				for _, b := range batches {
					wasted -= 12 + int(*b.Length)
					from[p].Offset = b.BaseOffset + int64(b.Records[len(b.Records)-1].OffsetDelta) + 1
				}
			}
		}
		padding := int(n.Metric(s.T, "millrace_kafka_fetch_padding_bytes_total"))
		s.T.Logf("%d records a batch: of %d bytes, %d are in truncated batches, and %d are padding", batch, sent, wasted, padding)
		if wasted > sent/50 || padding > wasted {
			s.T.Fail()
		}
	})
}
