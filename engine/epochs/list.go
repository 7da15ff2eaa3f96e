package epochs

import (
	"slices"
	"sort"

	"millrace/engine/ondisk"
)

// List is the history of a shard's leader epochs. Epochs and start offsets both increase strictly. It has no lock of its
// own; its owner guards it.
type List []ondisk.EpochEntry

// Assign records that epoch begins at start, unless the list already has that epoch or a newer one. Entries that begin at or
// above start are dropped, since those epochs wrote nothing.
func (l List) Assign(epoch int32, start int64) List {
	if n := len(l); n > 0 && l[n-1].Epoch >= epoch {
		return l
	}
	return append(l.Below(start), ondisk.EpochEntry{Epoch: epoch, Start: start})
}

// Below drops the epochs that begin at or above an offset.
func (l List) Below(offset int64) List {
	for len(l) > 0 && l[len(l)-1].Start >= offset {
		l = l[:len(l)-1]
	}
	return l
}

// Latest returns the newest epoch, or -1 if none is known.
func (l List) Latest() int32 {
	if len(l) == 0 {
		return -1
	}
	return l[len(l)-1].Epoch
}

// At returns the epoch of the record at offset, or -1 if it is not known.
func (l List) At(offset int64) int32 {
	i := sort.Search(len(l), func(i int) bool { return l[i].Start > offset })
	if i == 0 {
		return -1
	}
	return l[i-1].Epoch
}

// TruncateStart drops the epochs that end below the log start, and makes the epoch that spans the log start begin there.
func (l List) TruncateStart(logStart int64) List {
	i := sort.Search(len(l), func(i int) bool { return l[i].Start > logStart })
	if i == 0 {
		return l
	}

	out := append(List(nil), l[i-1:]...)
	out[0].Start = logStart
	return out
}

// TruncateEnd drops the epochs that begin at or above the log end. It keeps the newest epoch even if none of its records
// remain, because that epoch was already announced. It is also used after failed appends.
func (l List) TruncateEnd(logEnd int64) List {
	newest := l.Latest()
	l = l.Below(logEnd)
	if newest >= 0 && l.Latest() != newest {
		l = append(l, ondisk.EpochEntry{Epoch: newest, Start: logEnd})
	}
	return l
}

// EndOffset answers OffsetForLeaderEpoch (KIP-101, KIP-279). It returns the largest known epoch that is not above the requested
// one, and the offset at which that epoch ended. It returns (-1, -1) if the requested epoch is negative or newer than all known
// ones. For an epoch older than all known ones, it returns the requested epoch and the start of the first.
func (l List) EndOffset(epoch int32, logEnd int64) (int32, int64) {
	if epoch < 0 || len(l) == 0 || epoch > l.Latest() {
		return -1, -1
	}
	if epoch == l.Latest() {
		return epoch, logEnd
	}

	above := sort.Search(len(l), func(i int) bool { return l[i].Epoch > epoch })
	if above == 0 {
		return epoch, l[0].Start
	}
	return l[above-1].Epoch, l[above].Start
}

// Insert returns a list that also has an epoch which was missed. It replaces the entries that contradict e, and keeps the newer epochs.
func (l List) Insert(e ondisk.EpochEntry) List {
	later := slices.DeleteFunc(slices.Clone(l), func(known ondisk.EpochEntry) bool { return known.Epoch <= e.Epoch })
	return slices.Concat(l.Below(e.Start), List{e}, later)
}
