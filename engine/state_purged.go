package engine

import "millrace/engine/logstate"

// Purged returns the offset below which the log may lack tombstones and transaction markers, because compaction removed them here
// or in the log that this one was copied from. A log that ends below it cannot be continued from this one: it would never learn
// that a key was deleted or a transaction aborted. It does not block.
func (sh *Shard) Purged() int64 { return sh.Current().purged.Offset() }

// RaisePurged raises Purged to offset, or to the log end if that is lower. The next checkpoint saves it. It does not block.
func (sh *Shard) RaisePurged(offset int64) {
	current := sh.Current()
	if offset <= max(current.purged.Offset(), current.logStart.Load()) {
		return
	}

	sh.changeRole(func(sh *Shard, _ *deliverer) { sh.purged.Raise(min(offset, sh.logEnd.Load())) })
	sh.Current().noteChanged(0)
}

func openPurgeMark(sh *Shard) logstate.State {
	sh.purged.Reset()
	return &sh.purged
}
