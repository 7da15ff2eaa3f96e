package chunkformat

import (
	"fmt"
	"testing"
)

// BenchmarkCodec reports the time and the stored bytes for each record of a full chunk.
func BenchmarkCodec(b *testing.B) {
	for _, load := range loads {
		for _, batch := range []int{1, 20, 500} {
			g := newGenerator(1)
			first := g.end
			appends := g.steady(ChunkBytes, batch, func() (key, value []byte) { return load.next(g) })
			var e Encoder
			stored, method := e.Encode(nil, appends, identity)
			c := describe(appends, method)
			dst := make([]byte, 0, c.Bytes)

			run := func(name string, f func()) {
				b.Run(fmt.Sprintf("%s/%s/batch=%d", name, load.name, batch), func(b *testing.B) {
					b.SetBytes(c.Bytes)
					b.ReportAllocs()
					for b.Loop() {
						f()
					}
					records := float64(c.End - first)
					b.ReportMetric(float64(b.Elapsed())/float64(b.N)/records, "ns/record")
					b.ReportMetric(float64(len(stored))/records, "B/record")
				})
			}
			run("encode", func() { e.Encode(dst, appends, identity) })
			run("decode", func() { _, _ = decoder.Decode(dst, stored, c, identity) })
			run("stamps", func() { _, _ = decoder.Stamps(stored, c, identity, func(Stamp) bool { return true }) })
		}
	}
}
