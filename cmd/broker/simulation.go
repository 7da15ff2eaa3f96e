package broker

import (
	"math/rand/v2"

	"millrace/engine"
	"millrace/meta"
)

// varyThresholds draws, for each start in the simulation, thresholds that have no setting. With their real values, a run would end
// before its first checkpoint or snapshot.
func varyThresholds(e *engine.Options, m *meta.Options) {
	e.CheckpointBytes = 8 << 10 << rand.IntN(8)
	e.JournalFileBytes, e.JournalRoundMin = 32<<10<<rand.IntN(6), 1+rand.IntN(3)
	m.SnapshotEntries = 20 << rand.IntN(6)
}
