//go:build sim

package scenario

import (
	"errors"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/internal/hotpath"
)

// started returns shards that have a segment, so that a writer takes their next appends.
func (b *bare) started(count int) (all []*shard) {
	for range count {
		sh := b.newShard(oneSegment)
		sh.fill(1)
		all = append(all, sh)
	}
	return all
}

func TestStoreWritesOthersWhileAnAppendIsSlowToEncode(t *testing.T) {
	onStore(t, func(b *bare) {
		shards := b.started(2)
		slow := func(what string, before func()) *batch {
			a := batchOf(1)
			a.encoding = func() {
				before()
				b.takes("an append to another shard, while the writer "+what, 0, atOnce, func() { shards[1].fill(1) })
			}
			return a
		}
		shards[0].submit(batchOf(1))
		shards[0].append(slow("comes to this one", func() {}))

		release := b.hold(disktest.KindWrite, shards[1].folder())
		shards[0].submit(batchOf(1))
		shards[1].submit(batchOf(1))
		time.Sleep(100 * time.Microsecond) // The first write of the round ends, and the second waits.
		shards[0].append(slow("is done with this one", func() {
			release()
			time.Sleep(100 * time.Microsecond) // The round ends.
		}))
	})
}

func TestStoreDeliversResultsBetweenLargeWrites(t *testing.T) {
	onStore(t, func(b *bare) {
		shards := b.started(6)
		b.passes("six appends of half a round", counts{"write: a round is cut short": 2}, func() {
			for _, sh := range shards {
				a := batchOf(1)
				a.bytes = int(hotpath.Defaults().RoundCostMax / 2)
				sh.submit(a)
			}
			time.Sleep(atOnce) // They are written.
		})
	})
}

func TestStoresWriteTheirOwnPartsOfARound(t *testing.T) {
	onStore(t, func(b *bare) {
		other := &bare{exact: b.exact, options: b.options, woken: b.woken}
		other.options.Dir += "-second"
		other.open()
		var round engine.Round
		done := make(completion, 2)
		for _, sh := range []*shard{b.newFollower(), other.newFollower()} {
			b.Check(round.AppendStored(sh.Shard, sh.encode(copied{4, 4, 2, false}), done))
		}
		round.End()
		b.Check(errors.Join(<-done, <-done, other.store.Close()))
		b.sees("the appends that each has counted", "3 3", b.store.Metrics().Appends.Load(), other.store.Metrics().Appends.Load())
	})
}

func TestStoreWritesCopiesWhenTheirRoundEnds(t *testing.T) {
	onStore(t, func(b *bare) {
		small, large, done := b.newFollower(), b.newFollower(), make(completion, 2)
		var round engine.Round
		b.Check(round.AppendStored(small.Shard, small.encode(copied{4, 4, 2, false}), done))
		b.Check(round.AppendStored(large.Shard, large.encode(copied{4, 5003, 2, false}), done))
		time.Sleep(atOnce) // A write that had started would end.
		b.sees("the log ends during the round", "4 4", small.State().LogEnd, large.State().LogEnd)
		round.End()
		b.Check(errors.Join(<-done, <-done))
		b.sees("those after it", "5 5004", small.State().LogEnd, large.State().LogEnd)
	})
}

func TestStoreWakesTheWatchersOfEachShardOfARound(t *testing.T) {
	onStore(t, func(b *bare) {
		shards := b.started(2)
		var round engine.Round
		for _, sh := range shards {
			sh.SetReplicatedEnd(1)
			sh.fill(1)
			round.SetReplicatedEnd(sh.Shard, 2)
		}
		clear(b.woken)
		round.End()
		b.sees("their wake-ups", "1 1", b.woken[shards[0].Shard], b.woken[shards[1].Shard])
	})
}
