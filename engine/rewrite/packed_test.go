package rewrite

import (
	"fmt"
	"slices"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
	"millrace/packed/packedtest"
)

const batchRecords = 100

// packedLog is a job whose segments have zstd batches.
type packedLog struct {
	*testing.T
	compactor
	next int64
}

func newPackedLog(t *testing.T) *packedLog {
	disk := disktest.New(1)
	l := &packedLog{T: t}
	l.must(disk.MkdirAll("/log"))
	l.fs = disk
	l.reader.compactor = &l.compactor
	l.output.compactor = &l.compactor
	l.job = &Job{Unpack: true, Dir: "/log", Unfinished: ".new", Now: 1, MemoryBytes: 1 << 20, WindowBytes: 1 << 30, ChunkBytes: 1 << 20}
	return l
}

func (l *packedLog) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// add adds a segment with a batch for each number, whose keys count from there. A negative number gives tombstones.
func (l *packedLog) add(compressed bool, firstKeys ...int) {
	w := ondisk.SegmentWriter{Pace: func(int) error { return nil }, WindowBytes: 1 << 30, ChunkBytes: 1 << 20, Unpack: true}
	meta := ondisk.SegmentMeta{Number: uint64(len(l.job.Segments)), Base: l.next, Compressed: compressed}
	l.must(w.Create(l.fs, "/log", "", l.job.Shard, meta, 0 /* bytesMax */))
	for _, first := range firstKeys {
		records := make([]model.Record, batchRecords)
		for i := range records {
			records[i] = model.Record{Offset: l.next + int64(i), Key: fmt.Append(nil, first+i)}
			if first >= 0 {
				records[i].Value = fmt.Appendf(nil, `{"table":"orders","operation":"update","id":%d,"total":%d}`, first+i, 3*i)
			}
		}

		h := model.AppendHeader{Kind: model.KindData, Codec: model.CodecZstd, LastOffset: batchRecords - 1,
			ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}
		var b model.Builder
		b.Begin(nil, l.job.Shard.Identity(), &h, l.next)
		l.must(packedtest.Add(&b, model.CodecZstd, records))
		l.must(w.Add(&h, b.Finish(&h)))
		l.next += batchRecords
	}

	written, err := w.Finish(l.next)
	l.must(err)
	l.job.Segments = append(l.job.Segments, Segment{Path: written.Path, Meta: written.Meta})
}

// run compacts all segments into one, and describes its appends. Afterwards the repacker shows only what was done after the key map.
func (l *packedLog) run() (appends []string) {
	l.keys = newKeyMap(l.job.MemoryBytes)
	l.transactions = newTransactions(nil)
	var err error
	l.end, _, err = l.buildKeyMap()
	l.must(err)
	l.keys.buildBitmap(0, l.end)
	l.repacker = repacker{}

	l.must((&cleanPass{compactor: &l.compactor, group: l.job.Segments}).run())
	out, err := l.output.finish()
	l.must(err)

	l.must(l.reader.open(&Segment{Path: out.Path + l.job.Unfinished, Meta: out.Meta}))
	for l.reader.more() {
		var h model.AppendHeader
		b, err := l.reader.read(&h)
		l.must(err)
		var offsets []int64
		_, err = packedtest.Walk(packed.Whole(&h, b), func(r *model.Record) { offsets = append(offsets, r.Offset) })
		l.must(err)
		appends = append(appends, fmt.Sprintf("%d from %d, packed %t, horizon %d", len(offsets), offsets[0], h.Packed(), h.DeleteHorizon))
	}
	return appends
}

func (l *packedLog) want(appends ...string) {
	l.Helper()
	if got := l.run(); !slices.Equal(got, appends) {
		l.Errorf("the output has %q, want %q", got, appends)
	}
}

func TestBatchesThatGoOrStayWholeAreDecompressedOnlyForTheKeyMap(t *testing.T) {
	l := newPackedLog(t)
	l.add(false, 0, 100, 0)
	l.want("100 from 100, packed true, horizon 0", "100 from 200, packed true, horizon 0")
	if l.repacker.records != nil {
		t.Error("a batch was decompressed a second time")
	}
}

func TestYoungBatchesStayPacked(t *testing.T) {
	l := newPackedLog(t)
	l.add(false, 0, 30, -100)
	l.want("30 from 0, packed true, horizon 0", "100 from 100, packed true, horizon 0", "100 from 200, packed true, horizon 1")
}

func TestBatchesThatJoinUnpackedChunksAreNotCompressedAgain(t *testing.T) {
	l := newPackedLog(t)
	l.add(true, 1000)
	l.add(false, 0, 0, 30)
	l.want("100 from 0, packed false, horizon 0", "30 from 200, packed false, horizon 0", "100 from 300, packed false, horizon 0")
	if l.repacker.body != nil {
		t.Error("a batch was compressed with its producer's codec")
	}
}
