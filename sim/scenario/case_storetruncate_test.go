//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
)

func TestStoreTruncatesAtEachOffset(t *testing.T) {
	const start, high, end = 2, 6, 12
	bases := []int64{1, 3, 4, 6, 7, 9, 10, 11} // The first append straddles the log start.
	onStore(t, func(b *bare) {
		for offset := int64(start - 1); offset <= end+1; offset++ {
			sh, what := b.newShard(), fmt.Sprint("a cut at ", offset)
			sh.Lead(0, high)
			sh.fill(1, 2, 1, 2, 1, 2, 1)
			waiting := []*batch{batchOf(1), batchOf(1)}
			for _, a := range waiting {
				a.RequireHighWatermark = true
				sh.submit(a)
			}
			_, err := sh.DeleteRecords(start)
			b.Check(err)
			sh.Lead(1, high)
			b.awaitCheckpoint()

			cut, kept, want := int64(end), bases, error(nil)
			if at, exact := slices.BinarySearch(bases, offset); offset < start {
				want = engine.ErrOffsetOutOfRange
			} else if offset < end {
				if !exact {
					at--
				}
				cut, kept = max(bases[at], start), bases[:at]
			}
			woken := b.woken[sh.Shard]
			b.wantError(what, sh.Truncate(offset), want)
			b.sees(what+": whether the watchers are woken", fmt.Sprint(cut < end), b.woken[sh.Shard] > woken)
			b.sees(what+": the end, the start of the epoch, the appends", fmt.Sprint(cut, cut, kept), sh.State().LogEnd, sh.EpochStart(), sh.bases())
			for _, a := range waiting {
				b.sees(what+": whether a waiting append has failed", fmt.Sprint(a.LastOffset >= cut), a.completed() && a.Err != nil)
			}
			sh.fill(1)
			b.sees(what+": the high watermark after another append", fmt.Sprint(min(high, cut)), sh.State().HighWatermark)
			sh.wantSameAfterAKill(what)
		}
	})
}

func (sh *shard) wantSameAfterAKill(what string) {
	describe := func() (all []string) {
		for _, s := range sh.Reader().Segments() {
			all = append(all, fmt.Sprint(s.Base, s.End, s.LogBytes, s.MaxTimestamp))
		}
		return all
	}
	before, files := describe(), len(segmentsOf(sh.b.node))
	if slices.ContainsFunc(sh.Reader().Segments(), func(s engine.SegmentInfo) bool { return s.LogBytes == 0 }) {
		sh.b.T.Errorf("%s: a segment is empty: %q", what, before)
	}
	sh.b.crash(disktest.CrashKeep)
	sh.reopen()
	sh.b.sees(what+": the segments and files after a kill", fmt.Sprint(before, files), describe(), len(segmentsOf(sh.b.node)))
}

func TestStoreTruncatesWhollyOrNotAtAll(t *testing.T) {
	kinds := []disktest.Kind{disktest.KindOpen, disktest.KindMap, disktest.KindRead, disktest.KindCreate, disktest.KindWrite,
		disktest.KindSync, disktest.KindSyncDir}
	onStore(t, func(b *bare) {
		b.failEachOperation(kinds, syscall.ENOMEM, func(what string, arm func(string), disarm func()) {
			sh := b.newShard()
			for sequence := range int32(12) { // The last five are cut, so the producer's state has to be read from the log.
				sh.append(batchBy(7, 0, sequence))
			}
			b.coolDown()
			sh.reopen()
			arm(sh.folder())
			err := sh.Truncate(7)
			disarm()
			b.sees(what+": the indexes that it rebuilds, and its damage", "0 0", b.store.Metrics().IndexRebuilds.Load(), len(sh.Damage()))
			if b.store.Failed() != nil {
				b.wantError(what, err, engine.ErrStorage)
				b.crash(disktest.CrashDrop)
				sh.reopen()
			}
			if b.Check(sh.Fault()); err != nil {
				b.sees(what+": the appends", "12", len(sh.bases()))
				b.Check(sh.Truncate(7))
			}
			b.crash(disktest.CrashDrop)
			sh.reopen()
			retry := batchBy(7, 0, 6)
			sh.append(retry)
			b.sees(what+": the appends in the end, and whether a retry is known", "7 true", len(sh.bases()), retry.Duplicate)
			b.Check(b.store.DropShards(sh.ID()))
		})
	})
}

func TestStoreKeepsOthersOutOfATruncation(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.fill(1, 1, 1, 1)
		release := b.hold(disktest.KindCreate, sh.folder())
		first := later(func() error { return sh.Truncate(2) })
		b.wantError("an append meanwhile", sh.submit(batchOf(1))(), engine.ErrBackpressure)
		dropped := later(func() error { return b.store.DropShards(sh.ID()) })
		second := later(func() error { return sh.Truncate(3) })
		release()
		b.Check(errors.Join(first(), dropped()))
		b.wantError("a truncation that has waited behind a deletion", second(), engine.ErrShardDeleted)
	})
}

func TestStoreRefusesToTruncateAQuarantinedLog(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.fill(1, 1, 1, 1)
		b.close()
		b.Check(b.node.Disk().Remove(sh.appends()[0].path))
		b.open()
		sh.reopen()
		b.sees("whether it is quarantined", "true", sh.State().Quarantined)
		b.wantError("a truncation", sh.Truncate(3), engine.ErrStorage)
	})
}

// Retention rolls a segment while the last append of the one before waits for its fsync. The new one is then not in the log yet.
func TestStoreTruncatesASegmentThatWasRolledDuringAnFsync(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(compacted, func(c *engine.ShardConfig) { c.MaxCompactionLag = 2 * time.Second })
		sh.put("a")
		release := b.hold(disktest.KindSync, sh.folder())
		synced := sh.submit(batchOf(1).durable())
		for len(segmentsOf(b.node)) < 2 {
			time.Sleep(time.Millisecond) // The segment grows old.
		}
		time.Sleep(time.Millisecond) // The roll ends.
		unlisted := segmentsOf(b.node)[1]
		release()
		b.Check(errors.Join(synced(), sh.Truncate(1)))
		time.Sleep(atOnce) // The file is removed.
		b.sees("whether its file is left", "false", slices.Contains(segmentsOf(b.node), unlisted))
	}, compactsEachSecond)
}

func TestStoreTruncatesAroundADamagedHeader(t *testing.T) {
	onStore(t, func(b *bare) {
		for offset, cut := range map[int64]int64{6: 6, 7: -1, 8: 8, 9: 8, 10: 10} {
			sh, what := b.newShard(oneSegment), fmt.Sprint("a cut at ", offset)
			for _, timestamp := range []int64{5, 9, 9, 20, 7, 30} {
				a := batchOf(2)
				a.timestamp = timestamp
				sh.append(a)
			}
			sh.damageHeader(3)
			err := sh.Truncate(offset)
			if cut < 0 { // That would remove the record before, which this replica has confirmed.
				b.wantError(what, err, engine.ErrCorrupt)
				b.sees(what+": the end", "12", sh.State().LogEnd)
				continue
			}
			b.Check(err)
			b.sees(what+": the end, and the latest intact timestamp", fmt.Sprint(cut, 9), sh.State().LogEnd, sh.Reader().Segments()[0].MaxTimestamp)
			at, _, _, _, err := sh.Reader().MaxTimestamp(0)
			b.sees(what+": the first record of that time", "2 <nil>", at, err)
		}
	})
}

func compactsEachSecond(o *engine.Options) { o.CleanInterval = time.Second }

func compacted(c *engine.ShardConfig) { c.CleanupCompact = true }

// put appends a record for each key.
func (sh *shard) put(keys string) {
	for _, key := range strings.Fields(keys) {
		a := batchOf(1)
		a.key = []byte(key)
		sh.append(a)
	}
}

func TestStoreTruncatesBelowTheGapsOfCompaction(t *testing.T) {
	onStore(t, func(b *bare) {
		for _, damaged := range []bool{false, true} {
			sh := b.newShard(compacted, func(c *engine.ShardConfig) { c.SegmentBytes = 3000 })
			sh.put("a b c c c d e")
			time.Sleep(2 * time.Second) // The first segment is compacted.
			b.sees("the appends, and the end of compaction", "[0 1 4 5 6] 6", sh.bases(), sh.Cleaned())
			if damaged {
				sh.damageHeader(0)
			}
			b.Check(sh.Truncate(4))
			b.sees("the end of the log and of compaction", "2 2", sh.State().LogEnd, sh.Cleaned())
			sh.put("c c c c c")
			b.crash(disktest.CrashKeep)
			sh.reopen()
			b.sees("the end of compaction after a kill", "2", sh.Cleaned())
			b.Check(b.store.DropShards(sh.ID()))
		}
	}, compactsEachSecond)
}

func TestStoreDiscardsACompactionThatATruncationOvertakes(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(compacted)
		sh.put("a b c d a e f")
		release := b.hold(disktest.KindCreate, sh.folder())
		time.Sleep(2 * time.Second) // Compaction has seen both values of the first key.
		b.Check(sh.Truncate(4))
		release()
		time.Sleep(2 * time.Second) // It runs again.
		b.sees("the appends", "[0 1 2 3]", sh.bases())
	}, compactsEachSecond)
}

func TestStoreStoresAMarkerAgainThatWasTruncated(t *testing.T) {
	onStore(t, func(b *bare) {
		for _, killed := range []bool{false, true} {
			sh := b.newShard()
			b.Check(sh.submit(inTransaction(7, new(sh.Ticket())))())
			sh.commit(7)
			b.awaitCheckpoint()
			if b.Check(sh.Truncate(1)); killed {
				b.crash(disktest.CrashKeep)
				sh.reopen()
			}
			b.sees("the stable offset without the marker", "0", sh.State().LastStable)
			b.sees("whether the marker counts as a repetition, and the stable offset", "false 2", sh.commit(7).Duplicate, sh.State().LastStable)
		}
	})
}

func TestStoreKeepsTheIndexBelowATruncation(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.fillStrides()
		b.Check(sh.Truncate(2900))
		b.crash(disktest.CrashKeep)
		sh.reopen()
		base, err := sh.readers()[0](2801)
		b.sees("a read after a kill, and the indexes that it rebuilds", "2800 <nil> 0", base, err, b.store.Metrics().IndexRebuilds.Load())
	})
}
