package engine

import (
	"fmt"
	"slices"

	"millrace/engine/epochs"
	"millrace/engine/ondisk"
)

// epochLog is the logState of the leader epochs. They are few, so each checkpoint holds them all.
type epochLog struct {
	epochs.List
	shard *Shard
}

func openEpochs(sh *Shard) logState { return &epochLog{shard: sh} }

func (sh *Shard) epochsLocked() *epochLog { return stateOf[*epochLog](sh) }

func (l *epochLog) begin(epoch int32, start int64) { l.List = l.Assign(epoch, start) }

func (*epochLog) confirm(int64) {}

func (l *epochLog) trim(start int64) { l.List = l.TruncateStart(start) }

// note records the epoch of an append. The append overrides any epoch without records, which a checkpoint taken as leader may
// contain.
func (l *epochLog) note(a notedAppend) {
	start := a.header.BaseOffset - a.skipped
	l.List = l.Below(start).Assign(a.header.LeaderEpoch, start)
}

// undo keeps a leader's own epoch, even without records.
func (l *epochLog) undo(end int64) {
	if l.shard.following.Load() {
		l.List = l.Below(end)
	} else {
		l.List = l.TruncateEnd(end)
	}
}

func (l *epochLog) cut(c *stateCut) func() {
	return func() {
		if c.Recovering { // keeping the newest epoch would hide the older ones that the replay finds
			l.List = slices.DeleteFunc(l.List, func(e ondisk.EpochEntry) bool { return e.Start > c.End })
		} else {
			l.undo(c.End)
		}
	}
}

func (l *epochLog) checkpoint(c *stateCheckpoint) func() {
	c.shared.Epochs = slices.Clone(l.List)
	return nil
}

func (l *epochLog) load(c *stateCheckpoint) error {
	l.List = slices.Clone(c.shared.Epochs)
	return nil
}

func (l *epochLog) inspect() (lines []string) {
	for _, e := range l.List {
		lines = append(lines, fmt.Sprintf("epoch %d from offset %d", e.Epoch, e.Start))
	}
	return lines
}
