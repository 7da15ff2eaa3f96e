package engine

import "fmt"

// sparseIndex is the logState of the segments' indexes. Entries point to written bytes, so there is nothing to undo. They
// bypass checkpoints: the indexer stores them without fsync, readers load them on demand, and they are deleted with their
// segment.
type sparseIndex struct{ shard *Shard }

func openSparseIndex(sh *Shard) logState { return sparseIndex{sh} }

func (x sparseIndex) place(s *segment, position int64, e *entry, stored []byte) {
	if s.noteAppend(e, stored, position) {
		x.shard.store.indexer.enqueue(s)
	}
}

func (sparseIndex) cut(c *logCut) func() {
	return func() {
		if !c.recovering { // recovery resets the index of each segment that it scans
			c.last().index.Truncate(c.position)
			c.batch.DeleteIndex(c.last().id(), c.end)
		}
	}
}

// inspect leaves out the entries, whose spacing depends on restarts.
func (x sparseIndex) inspect() (lines []string) {
	for _, s := range x.shard.list.Load().segments {
		if !s.empty() {
			lines = append(lines, fmt.Sprintf("offsets %d-%d: largest timestamp %d at offset %d", s.base, s.next.Load()-1,
				s.maxTimestamp.Load(), s.maxTimestampBase.Load()))
		}
	}
	return lines
}

func (sparseIndex) note(notedAppend)                   {}
func (sparseIndex) confirm(int64)                      {}
func (sparseIndex) undo(int64)                         {}
func (sparseIndex) trim(int64)                         {}
func (sparseIndex) checkpoint(*stateCheckpoint) func() { return nil }
func (sparseIndex) load(*stateCheckpoint) error        { return nil }
