package chunkformat

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/packed/packedtest"
)

// BenchmarkCorpora reports the CPU time that a worker takes to unpack and encode a record, the time to decode it, and its stored bytes.
// MILLRACE_CORPORA names a folder of *.rec files. They list keys and values in turn, each after its length as a big-endian u32.
func BenchmarkCorpora(b *testing.B) {
	folder := os.Getenv("MILLRACE_CORPORA")
	files, _ := filepath.Glob(filepath.Join(folder, "*.rec"))
	if folder == "" || len(files) == 0 {
		b.Skip("MILLRACE_CORPORA names no folder with *.rec files")
	}

	for _, file := range files {
		for _, producer := range []struct {
			codec model.Codec
			batch int
		}{{model.CodecLZ4, 20}, {model.CodecZstd, 500}} {
			corpus := strings.TrimSuffix(filepath.Base(file), ".rec")
			b.Run(fmt.Sprintf("%s/%s-%d", corpus, producer.codec, producer.batch), func(b *testing.B) {
				records := readCorpus(b, file)
				benchmarkWorker(b, packRecords(b, records, producer.codec, producer.batch), len(records))
			})
		}
	}
}

func readCorpus(b *testing.B, file string) (records []model.Record) {
	rest, err := os.ReadFile(file)
	if err != nil {
		b.Fatal(err)
	}
	next := func() []byte {
		end := 4 + binary.BigEndian.Uint32(rest)
		field := rest[4:end]
		rest = rest[end:]
		return field
	}
	for len(rest) > 0 {
		r := model.Record{Key: next(), Value: next()}
		if len(r.Key) == 0 {
			r.Key = nil
		}
		records = append(records, r)
	}
	return records
}

// packRecords returns the appends that a producer's batches become.
func packRecords(b *testing.B, records []model.Record, codec model.Codec, batch int) (log []byte) {
	g := newGenerator(1)
	for some := range slices.Chunk(records, batch) {
		h := g.header(len(some))
		h.Codec = codec
		for i := range some {
			some[i].Offset = h.BaseOffset + int64(i)
			some[i].TimestampDelta = g.now - h.BaseTimestamp
			h.MaxTimestamp = g.now
			g.now += g.Int64N(8) / 7
		}

		var builder model.Builder
		builder.Begin(log, identity, &h, h.BaseOffset)
		if err := packedtest.Add(&builder, codec, some); err != nil {
			b.Fatal(err)
		}
		log = builder.Finish(nil)
	}
	return log
}

// cpuTimeOf returns the CPU time that the process takes for f, with that of the collector and the scheduler.
func cpuTimeOf(f func()) time.Duration {
	var before, after syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before) // It fails only for invalid arguments.
	f()
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}

func benchmarkWorker(b *testing.B, log []byte, records int) {
	var reader packed.Reader
	var e Encoder
	var h model.AppendHeader
	var appends, stored, decoded []byte
	var unpacking, encoding, decoding time.Duration
	storedBytes := 0
	runtime.GC()
	for b.Loop() {
		for rest := log; len(rest) > 0; {
			unpacking += cpuTimeOf(func() {
				appends = appends[:0]
				for len(rest) > 0 && h.Parse(rest, identity) == nil {
					if len(appends) > 0 && len(appends)+int(packed.CanonicalBytesMax(&h)) > ChunkBytes {
						return
					}
					next := rest[h.Length:]
					var err error
					if appends, err = reader.Canonical(appends, &h, rest); err != nil {
						b.Fatal(err)
					}
					rest = next
				}
			})

			var method Method
			encoding += cpuTimeOf(func() { stored, method = e.Encode(stored[:0], appends, identity) })
			storedBytes += len(stored)

			c := Chunk{Bytes: int64(len(appends)), Method: method}
			var err error
			if decoding += cpuTimeOf(func() { decoded, err = decoder.Decode(decoded[:0], stored, c, identity) }); err != nil {
				b.Fatal(err)
			}
		}
	}

	all := float64(b.N * records)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(unpacking+encoding)/all, "worker-ns/record")
	b.ReportMetric(float64(unpacking)/all, "unpack-ns/record")
	b.ReportMetric(float64(decoding)/all, "decode-ns/record")
	b.ReportMetric(float64(storedBytes)/all, "B/record")
}
