package engine

import (
	"fmt"
	"slices"

	"millrace/engine/epochs"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// epochLog is the logstate.State of the leader epochs. They are few, so each checkpoint holds them all.
type epochLog struct {
	epochs.List
	shard *Shard
}

func openEpochs(sh *Shard) logstate.State { return &epochLog{shard: sh} }

func (sh *Shard) epochsLocked() *epochLog { return stateOf[*epochLog](sh) }

func (l *epochLog) begin(epoch int32, start int64) { l.List = l.Assign(epoch, start) }

func (*epochLog) Confirm(int64) {}

func (l *epochLog) Trim(start int64) { l.List = l.TruncateStart(start) }

// Note records the epoch of an append. The append overrides any epoch without records, which a checkpoint taken as leader may
// contain.
func (l *epochLog) Note(a logstate.Append) {
	start := a.Header.BaseOffset - a.Skipped
	l.List = l.Below(start).Assign(a.Header.LeaderEpoch, start)
}

// Undo drops the epochs that begin at or above end. A leader keeps its own epoch even without records, since it has announced it.
func (l *epochLog) Undo(end int64) {
	if l.shard.following.Load() {
		l.List = l.Below(end)
	} else {
		l.List = l.TruncateEnd(end)
	}
}

func (l *epochLog) Cut(c *logstate.Cut) func() {
	return func() {
		if c.Recovering { // keeping the newest epoch would hide the older ones that the replay finds
			l.List = slices.DeleteFunc(l.List, func(e ondisk.EpochEntry) bool { return e.Start > c.End })
		} else {
			l.Undo(c.End)
		}
	}
}

func (l *epochLog) Checkpoint(c *logstate.Checkpoint) func() {
	c.Shared.Epochs = slices.Clone(l.List)
	return nil
}

func (l *epochLog) Load(c *logstate.Checkpoint) error {
	l.List = slices.Clone(c.Shared.Epochs)
	return nil
}

func (l *epochLog) Inspect() (lines []string) {
	for _, e := range l.List {
		lines = append(lines, fmt.Sprintf("epoch %d from offset %d", e.Epoch, e.Start))
	}
	return lines
}

// EndOffsetForEpoch returns the largest known leader epoch at or below the requested one, and the offset after its last record
// (KIP-101, KIP-279). It returns (-1, -1) if the requested epoch is negative or newer than all known ones. For an epoch older
// than all known ones, it returns the requested epoch and the start of the first.
func (sh *Shard) EndOffsetForEpoch(epoch int32) (int32, int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.epochsLocked().EndOffset(epoch, sh.logEnd.Load())
}

// EpochAt returns the leader epoch of the record at offset, or -1 if it is not known.
func (sh *Shard) EpochAt(offset int64) int32 {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.epochsLocked().At(offset)
}
