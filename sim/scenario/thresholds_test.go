//go:build sim

package scenario

import (
	"math/rand/v2"

	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
)

// drawThresholds gives most nodes thresholds so low that light traffic takes both sides of each fork.
func (s *simulation) drawThresholds() {
	for _, n := range s.Nodes {
		n.Thresholds = hotpath.Defaults()
		if rand.IntN(5) > 0 {
			lowerProduceThresholds(&n.Thresholds)
			lowerFetchThresholds(&n.Thresholds)
		}
		bt.Note("node %d has the thresholds %+v", n.ID, n.Thresholds)
	}
}

// vary leaves a threshold at its default one time in three.
func vary[T any](threshold *T, others ...T) {
	if rand.IntN(3) > 0 {
		*threshold = bt.Pick(others...)
	}
}

// rarely is vary for a threshold whose low values keep traffic from other forks.
func rarely[T any](threshold *T, others ...T) {
	if rand.IntN(4) == 0 {
		*threshold = bt.Pick(others...)
	}
}

// lowerProduceThresholds leaves SkipsYields and HeavyLinks on, since the load already decides which side they take.
func lowerProduceThresholds(t *hotpath.Thresholds) {
	rarely(&t.GatheredReplyMax, 0, 100)
	vary(&t.DirectReadMin, 1, 300)
	vary(&t.RoundBytes, 300, 2000, 10_000)
	vary(&t.LoopBusy, 0.0003, 0.001, 0.01) // Code takes no virtual time, so a loop's load is little more than its count of events.

	vary(&t.LoopWorkMax, 1500, 3000, 10_000)
	rarely(&t.LoopDecodedMax, 200, 2000)
	rarely(&t.LoopPackedMax, 200, 2000)
	vary(&t.WindowsFrom, 0, 2000, 20_000)
	rarely(&t.WideRequest, 1, 2, 3)

	vary(&t.RoundCostMax, 1, 40_000)
	vary(&t.SplitCostMin, 1, 40_000)
	vary(&t.PaddedWriteMin, 1, 500)
	vary(&t.JournaledBundleMax, 500, 2000)
	rarely(&t.JournaledRoundMax, 1000, 4000)
	if rand.IntN(3) > 0 {
		t.DiskPieceMin, t.DiskPieceMax = bt.Pick[int64](1024, 4096), bt.Pick[int64](4096, 16_384)
	}

	vary(&t.AnswerBytes, 4000, 32_000) // With less, a follower on a slow link would never catch up.
	vary(&t.BulkBytes, 8000, 64_000)
	vary(&t.LinkBusy, 30_000, 300_000)
	vary(&t.CopiedRangeMax, 0, 500, 2000)
	vary(&t.CopiedAppendMax, 0, 500, 2000)
}

// lowerFetchThresholds leaves WatchedSlotsMax alone, since a poll that is not watched is late by design.
func lowerFetchThresholds(t *hotpath.Thresholds) {
	rarely(&t.VectorKernels, false)
	rarely(&t.ValueRuns, false)
	vary(&t.FusedRecordMin, 0, 100, 300)
	rarely(&t.Relays, false)
	vary(&t.NearEndBytes, 0, 2000)
	vary(&t.PieceBytes, 500, 4000)
	vary(&t.SpliceBytesMin, 0, 300, 1000)
	vary(&t.CopyBytesMax, 0, 1000)
	vary(&t.LoopReplyMax, 1000, 8000)
	if rand.IntN(3) > 0 {
		t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = bt.Pick(1000, 4000), bt.Pick(300, 1000), bt.Pick(1000, 8000, 64_000)
	}

	rarely(&t.Parks, false)
	rarely(&t.PollBatchesMax, 0, 1)
}
