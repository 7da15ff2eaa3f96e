package patch

import (
	"fmt"
	"testing"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// appendOf encodes an append of the offsets 10 to 12 that has records at the given ones.
func appendOf(flags model.Flags, offsets ...int64) (h model.AppendHeader, stored []byte) {
	h = model.AppendHeader{Kind: model.KindData, Flags: flags, LastOffset: 2, LeaderEpoch: 1}
	var b model.Builder
	b.Begin(nil, 7, &h, 10)
	for _, offset := range offsets {
		b.AddValue(offset, 0, []byte("value"))
	}
	stored = b.Finish(&h)
	return h, stored
}

// epochFrom returns the epochs of a log that is in epoch 1 below an offset.
func epochFrom(start int64, epoch int32) func(int64) int32 {
	return func(offset int64) int32 {
		if offset < start {
			return 1
		}
		return epoch
	}
}

func TestJudge(t *testing.T) {
	header, two := appendOf(0, 10, 12)
	_, all := appendOf(0, 10, 11, 12)
	_, one := appendOf(0, 12)
	f := func(name string, want Verdict, change func(*Log, *Target, *Offer)) {
		t.Helper()
		l := Log{Identity: 7, EpochAt: func(int64) int32 { return 1 }, Progress: Progress{true, 100, 50}}
		h := Target{Base: 10, End: 13, Bytes: int64(len(two)), Header: header}
		o := Offer{Appends: two, Next: 13, Epoch: 1, EpochAtEnd: -1, Progress: l.Progress}
		change(&l, &h, &o)
		if got := Judge(l, h, 10, o); got != want {
			t.Errorf("%s: verdict %d, want %d", name, got, want)
		}
	}
	f("the same bytes from any log", Usable, func(_ *Log, _ *Target, o *Offer) { o.Archived, o.Progress = true, Progress{} })
	for count, want := range map[uint32]Verdict{1: Useless, 2: Usable, 3: Useless} {
		f(fmt.Sprint("an unpacked archive of a packed append with ", count, " records"), want, func(_ *Log, h *Target, o *Offer) {
			h.Header.BodyCodec, h.Header.BodyCRC, h.Header.ContentLength = model.CodecLZ4, 1, 30
			h.Header.RecordCount, h.Header.BlockCount = count, 0
			h.Header.Length, h.Bytes = 120, 120
			o.Archived, o.Progress = true, Progress{}
		})
	}
	f("an unpacked archive with log append time, where the packed append has the producer's", Usable, func(_ *Log, h *Target, o *Offer) {
		h.Header, o.Appends = appendOf(model.FlagLogAppendTime, 10, 12)
		h.Header.BodyCodec, h.Header.BaseTimestamp = model.CodecLZ4, 5
		o.Archived, o.Progress = true, Progress{}
	})
	f("nothing", Useless, func(_ *Log, _ *Target, o *Offer) { *o = Offer{} })
	f("damaged too", Useless, func(_ *Log, _ *Target, o *Offer) { o.Appends = append(two[:len(two)-1:len(two)-1], 0) })
	f("beyond the target", Useless, func(_ *Log, h *Target, _ *Offer) { h.End = 12 })
	f("another epoch", Useless, func(_ *Log, _ *Target, o *Offer) { o.Epoch = 2 })
	f("an epoch that began in the target", Usable, func(_ *Log, _ *Target, o *Offer) { o.Epoch, o.EpochAtEnd = 2, 1 })
	for epoch, want := range map[int32]Verdict{2: Useless, 3: Usable, 4: Useless} {
		f(fmt.Sprint("an archive in epoch ", epoch, ", before epoch 3"), want, func(l *Log, h *Target, o *Offer) {
			l.EpochAt, o.Epoch, o.Archived = epochFrom(h.End, 3), epoch, true
		})
	}
	f("no epoch, at the log end", Useless, func(l *Log, h *Target, o *Offer) { l.EpochAt, o.Epoch = epochFrom(h.End, -1), -1 })
	f("compacted further", Usable, func(_ *Log, _ *Target, o *Offer) { o.Appends, o.Cleaned = one, 200 })
	f("compacted away", Usable, func(_ *Log, _ *Target, o *Offer) { o.Appends, o.Cleaned = nil, 200 })
	f("compacted less", Stale, func(_ *Log, _ *Target, o *Offer) { o.Appends, o.Cleaned = all, 99 })
	f("compacted less than the source of a new replica", Stale, func(l *Log, _ *Target, o *Offer) { o.Appends, o.Cleaned, l.Cleaned = all, 49, 0 })
	f("compacted less, in the dirty part", Usable, func(l *Log, _ *Target, o *Offer) { o.Appends, o.Cleaned, l.Cleaned, l.Purged = all, 0, 10, 0 })
	f("an archive with removed records", Useless, func(_ *Log, _ *Target, o *Offer) { o.Appends, o.Archived = all, true })
	f("without a tombstone that is not applied here", Unfit, func(l *Log, _ *Target, o *Offer) { o.Appends, l.Cleaned = one, 0 })
	f("given up", Useless, func(l *Log, _ *Target, o *Offer) {
		o.Appends = (&ondisk.Loss{Base: 10, End: 13, EpochAt: l.EpochAt}).Append(nil, 7)
	})
	f("emptied in a log that is no longer compacted", Usable, func(l *Log, _ *Target, o *Offer) {
		o.Appends, o.Compacted, l.Compacted = ondisk.AppendGap(nil, 7, 1, 10, 13), false, false
	})
	f("missing in a log that is not compacted", Useless, func(l *Log, _ *Target, o *Offer) { o.Appends, o.Compacted, l.Compacted = nil, false, false })
}
