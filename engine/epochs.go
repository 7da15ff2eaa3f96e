package engine

import (
	"fmt"
	"slices"
	"sort"

	"millrace/engine/ondisk"
)

// epochList is the history of a shard's leader epochs. Epochs and start offsets both increase strictly. It has no lock of its
// own; its owner guards it.
type epochList []ondisk.EpochEntry

// assign records that epoch begins at start, unless the list already has that epoch or a newer one. Entries that begin at or
// above start are dropped, since those epochs wrote nothing.
func (l epochList) assign(epoch int32, start int64) epochList {
	if n := len(l); n > 0 && l[n-1].Epoch >= epoch {
		return l
	}
	return append(l.below(start), ondisk.EpochEntry{Epoch: epoch, Start: start})
}

// below drops the epochs that begin at or above an offset.
func (l epochList) below(offset int64) epochList {
	for len(l) > 0 && l[len(l)-1].Start >= offset {
		l = l[:len(l)-1]
	}
	return l
}

// latest returns the newest epoch, or -1 if none is known.
func (l epochList) latest() int32 {
	if len(l) == 0 {
		return -1
	}
	return l[len(l)-1].Epoch
}

// at returns the epoch of the record at offset, or -1 if it is not known.
func (l epochList) at(offset int64) int32 {
	i := sort.Search(len(l), func(i int) bool { return l[i].Start > offset })
	if i == 0 {
		return -1
	}
	return l[i-1].Epoch
}

// truncateStart drops the epochs that end below the log start, and makes the epoch that spans the log start begin there.
func (l epochList) truncateStart(logStart int64) epochList {
	i := sort.Search(len(l), func(i int) bool { return l[i].Start > logStart })
	if i == 0 {
		return l
	}
	out := append(epochList(nil), l[i-1:]...)
	out[0].Start = logStart
	return out
}

// truncateEnd drops the epochs that begin at or above the log end. It keeps the newest epoch even if none of its records
// remain, because that epoch was already announced. It is also used after failed appends.
func (l epochList) truncateEnd(logEnd int64) epochList {
	newest := l.latest()
	l = l.below(logEnd)
	if newest >= 0 && l.latest() != newest {
		l = append(l, ondisk.EpochEntry{Epoch: newest, Start: logEnd})
	}
	return l
}

// endOffset answers OffsetForLeaderEpoch (KIP-101, KIP-279). It returns the largest known epoch that is not above the requested
// one, and the offset at which that epoch ended. It returns (-1, -1) if the requested epoch is negative or newer than all known
// ones. For an epoch older than all known ones, it returns the requested epoch and the start of the first.
func (l epochList) endOffset(epoch int32, logEnd int64) (int32, int64) {
	if epoch < 0 || len(l) == 0 || epoch > l.latest() {
		return -1, -1
	}
	if epoch == l.latest() {
		return epoch, logEnd
	}
	above := sort.Search(len(l), func(i int) bool { return l[i].Epoch > epoch })
	if above == 0 {
		return epoch, l[0].Start
	}
	return l[above-1].Epoch, l[above].Start
}

// epochLog is the logState of the leader epochs. They are few, so each checkpoint holds them all.
type epochLog struct {
	epochList
	shard *Shard
}

func openEpochs(sh *Shard) logState { return &epochLog{shard: sh} }

func (sh *Shard) epochsLocked() *epochLog { return stateOf[*epochLog](sh) }

func (l *epochLog) begin(epoch int32, start int64) { l.epochList = l.assign(epoch, start) }

func (*epochLog) place(*segment, int64, *entry, []byte) {}
func (*epochLog) confirm(int64)                         {}
func (l *epochLog) trim(start int64)                    { l.epochList = l.truncateStart(start) }

// note records the epoch of an append. The append overrides any epoch without records, which a checkpoint taken as leader may
// contain.
func (l *epochLog) note(a notedAppend) {
	start := a.header.BaseOffset - a.skipped
	l.epochList = l.below(start).assign(a.header.LeaderEpoch, start)
}

// undo keeps a leader's own epoch, even without records.
func (l *epochLog) undo(end int64) {
	if l.shard.following.Load() {
		l.epochList = l.below(end)
	} else {
		l.epochList = l.truncateEnd(end)
	}
}

func (l *epochLog) cut(c *logCut) func() {
	return func() {
		if c.recovering { // keeping the newest epoch would hide the older ones that the replay finds
			l.epochList = slices.DeleteFunc(l.epochList, func(e ondisk.EpochEntry) bool { return e.Start > c.end })
		} else {
			l.undo(c.end)
		}
	}
}

func (l *epochLog) checkpoint(c *stateCheckpoint) func() {
	c.shared.Epochs = slices.Clone(l.epochList)
	return nil
}

func (l *epochLog) load(c *stateCheckpoint) error {
	l.epochList = slices.Clone(c.shared.Epochs)
	return nil
}

func (l *epochLog) inspect() (lines []string) {
	for _, e := range l.epochList {
		lines = append(lines, fmt.Sprintf("epoch %d from offset %d", e.Epoch, e.Start))
	}
	return lines
}
