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
	Rewriter
	next int64
	out  *Output // the last one
}

func newPackedLog(t *testing.T) *packedLog {
	disk := disktest.New(1)
	l := &packedLog{T: t}
	l.must(disk.MkdirAll("/log"))
	l.FS = disk
	l.Pace = func(int, int) error { return nil }
	l.SwapIn = func(done *Output) error {
		l.out = done
		return nil
	}
	l.job = &Job{Dir: "/log", Unfinished: ".new", WindowBytes: 1 << 30, Format: Format{Unpack: true, ChunkBytes: 1 << 20}}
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
	meta := ondisk.SegmentMeta{Number: uint64(len(l.job.Inputs)), Base: l.next, Compressed: compressed}
	l.must(w.Create(l.FS, "/log", "", l.job.Shard, meta, 0 /* bytesMax */))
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
	l.job.Inputs = append(l.job.Inputs, Input{Path: written.Path, Meta: written.Meta})
}

// run compacts all segments into one, and describes its appends. Afterwards the repacker shows only what was done after the key map.
func (l *packedLog) run() []string {
	l.job.Filter = &Filter{Now: 1, MemoryBytes: 1 << 20}
	l.output = ondisk.SegmentWriter{Pace: func(int) error { return nil }, WindowBytes: 1 << 30, ChunkBytes: 1 << 20, Unpack: true}
	c := newCompactor(l.job.Filter)
	l.compactor = c
	l.must(c.buildKeyMap(&l.Rewriter))
	c.keys.buildBitmap(0, c.result.End)
	c.repacker = repacker{}

	p := newCleanPass(c, &pass{Rewriter: &l.Rewriter, inputs: l.job.Inputs})
	l.must(p.run(p.take))
	return l.describeOutput()
}

func (l *packedLog) describeOutput() (appends []string) {
	reader := Rewriter{FS: l.FS, Pace: l.Pace, job: new(Job)}
	l.must(reader.each(&Input{Path: l.out.Path + l.job.Unfinished, Meta: l.out.Meta}, func(a *storedAppend) (err error) {
		h := &a.header
		if h.Kind == model.KindEmpty {
			appends = append(appends, fmt.Sprintf("gap from %d to %d, epoch %d", h.BaseOffset, h.LastOffset, h.LeaderEpoch))
			return nil
		}
		var offsets []int64
		_, err = packedtest.Walk(packed.Whole(h, a.bytes), func(r *model.Record) { offsets = append(offsets, r.Offset) })
		appends = append(appends, fmt.Sprintf("%d from %d, packed %t, horizon %d", len(offsets), offsets[0], h.Packed(), h.DeleteHorizon))
		return err
	}))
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
	if l.compactor.repacker.records != nil {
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
	if l.compactor.repacker.body != nil {
		t.Error("a batch was compressed with its producer's codec")
	}
}
