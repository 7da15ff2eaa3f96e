package broker

import (
	"math/rand/v2"

	"millrace/engine"
	"millrace/meta"
)

// varyThresholds draws, for each start in the simulation, thresholds that have no setting. With their real values, a run would end
// before its first checkpoint, snapshot or chunk, and would never close a segment for lack of descriptors.
func varyThresholds(e *engine.Options, m *meta.Options) {
	e.CheckpointBytes = 8 << 10 << rand.IntN(8)
	e.JournalFileBytes, e.JournalRoundMin = 32<<10<<rand.IntN(6), 1+rand.IntN(3)
	e.ArchiveBlock, e.OpenSegmentsMax = 2<<rand.IntN(4), 8<<rand.IntN(7)
	e.MappingsMax = e.OpenSegmentsMax
	e.ChunkBytes = 1 << 10 << rand.IntN(7)
	m.SnapshotEntries = 20 << rand.IntN(6)
	m.SnapshotInlineBytes = 64 << rand.IntN(8)
}
