package rewrite

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"millrace/engine/ondisk"
)

// scanDamaged makes the job read through a scanner, to which a byte of the input's last append is wrong.
func (l *packedLog) scanDamaged() {
	l.Open = func(in *Input, read func(ondisk.Extents) error) error {
		b, err := ondisk.ReadFile(l.FS, in.Path, 1<<20)
		l.must(err)
		b[len(b)-1] ^= 1
		return read(&ondisk.Scanner{File: bytes.NewReader(b), Identity: l.job.Shard.Identity(), Position: ondisk.SegmentHeaderSize,
			Size: in.Meta.Bytes, Next: in.Meta.Base, End: in.Meta.End})
	}
}

func (l *packedLog) wantCopy(base int64, compacted bool, appends ...string) {
	l.Helper()
	_, err := l.Rewriter.Run(l.job)
	l.must(err)
	if m := l.out.Meta; m.Base != base || m.End != l.next || m.Uncompacted == compacted {
		l.Errorf("the output is %+v", m)
	}
	if got := l.describeOutput(); !slices.Equal(got, appends) {
		l.Errorf("the output has %q, want %q", got, appends)
	}
}

func (l *packedLog) wantFailure(want error) {
	l.Helper()
	_, err := l.Rewriter.Run(l.job)
	if names, _ := l.FS.List(l.job.Dir); !errors.Is(err, want) || l.out != nil || len(names) != len(l.job.Inputs) {
		l.Errorf("the job ends with %v, want %v; it leaves the files %v", err, want, names)
	}
}

// newCopiedLog returns a job without a filter, whose one input has the offsets from 0 to 299 in three appends.
func newCopiedLog(t *testing.T) *packedLog {
	l := newPackedLog(t)
	l.add(false, 0, 0, 0)
	return l
}

func TestAppendThatSpansTheFirstOffsetIsKeptWhole(t *testing.T) {
	l := newCopiedLog(t)
	l.job.From = 150
	l.wantCopy(100, false, "100 from 100, packed true, horizon 0", "100 from 200, packed true, horizon 0")

	l = newCopiedLog(t)
	l.job.From = 300
	l.wantFailure(ErrNothingKept)
}

func TestOnlyACompressedCopyIsEqual(t *testing.T) {
	for _, from := range []int64{0, 100} {
		for _, compress := range []bool{false, true} {
			l := newCopiedLog(t)
			l.job.From = from
			l.job.Format.Compress = compress
			_, err := l.Rewriter.Run(l.job)
			l.must(err)
			if l.out.Equal != (compress && from == 0) || l.out.Meta.Compressed != compress {
				t.Errorf("from %d, compress %t: the output is %+v", from, compress, l.out)
			}
		}
	}
}

func TestDamageWithoutAPatchFailsTheJob(t *testing.T) {
	l := newCopiedLog(t)
	l.scanDamaged()
	l.wantFailure(ondisk.ErrCorrupt)

	l = newCopiedLog(t)
	l.job.Inputs[0].Meta.End++ // The file lacks its end.
	l.wantFailure(ondisk.ErrCorrupt)
}

func TestOffsetsThatAPatchLacksBecomeAGap(t *testing.T) {
	l := newCopiedLog(t)
	l.scanDamaged()
	l.EndEpoch = 7
	l.Patch = func(damage ondisk.Extent, add func([]byte) error) error {
		return add(ondisk.AppendGap(nil, l.job.Shard.Identity(), 5, damage.Base, damage.Base+10))
	}
	l.wantCopy(0, true, "100 from 0, packed true, horizon 0", "100 from 100, packed true, horizon 0",
		"gap from 200 to 209, epoch 5", "gap from 210 to 299, epoch 7")
}

func TestRefusedOutputLeavesNoFile(t *testing.T) {
	l := newCopiedLog(t)
	void := errors.New("void")
	l.SwapIn = func(*Output) error { return void }
	l.wantFailure(void)
}
