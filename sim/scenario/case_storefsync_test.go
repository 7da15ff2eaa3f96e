//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
)

func journalsEachRound(o *engine.Options) { o.JournalRoundMin = 1 }

func TestStoreKeepsEachDurableAppendWhateverCameBefore(t *testing.T) {
	onStore(t, func(b *bare) {
		// In each history a digit is a write of so many durable appends, and a dot one append without an fsync.
		for _, history := range []string{"11", "1.1", "13", "111.1", "11.1", "1211", "1..11"} {
			sh := b.newShard()
			for _, step := range history {
				if step == '.' {
					sh.fill(1)
					continue
				}
				for range step - '1' {
					sh.submit(batchOf(1).durable())
				}
				sh.append(batchOf(1).durable())
			}
			want := sh.bases()
			b.crash(disktest.CrashDrop)
			sh.reopen()
			b.sees("the appends after "+history, fmt.Sprint(want), sh.bases())
		}
	}, journalsEachRound)
}

func TestT59StoreKnowsTheSequencesOfDeletedRecordsAfterAPowerCut(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.append(batchBy(1, 0, 0).durable(), batchBy(1, 0, 1), batchBy(1, 0, 2))
		_, err := sh.DeleteRecords(3)
		b.Check(err)
		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.wantError("a retry", sh.submit(batchBy(1, 0, 2))(), nil)
		b.wantError("the next batch", sh.submit(batchBy(1, 0, 3))(), nil)
		b.sees("the appends", "[3]", sh.bases())
	})
}

func TestStoreSealsItsJournalFiles(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		write := func(appends int) {
			for range appends {
				sh.append(batchOf(1).durable())
			}
		}
		write(300)
		b.sees("the files for 300 entries", "3", b.journalFiles())
		b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: "journal", Times: 2, Err: syscall.ENOSPC})
		write(1)
		b.node.Disk().ClearFaults()
		write(5)
		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("the records after a failed write to the journal and a power cut", "306", sh.State().LogEnd)
		write(3)
	}, journalsEachRound, func(o *engine.Options) { o.JournalFileBytes = 64 << 10 })
}

func TestStoreCheckpointsAsSoonAsEnoughIsWritten(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.fill(1)
		b.options.CheckpointBytes = 3 * sh.Reader().Segments()[0].LogBytes
		b.coolDown()
		sh.reopen()
		for appends := 1; appends <= 7; appends++ {
			sh.fill(1)
			time.Sleep(atOnce) // A checkpoint may run.
			b.sees(fmt.Sprint("the checkpoints after ", appends, " appends"), fmt.Sprint(appends/3), b.store.Metrics().Checkpoints.Load())
		}
	})
}

func TestStoreOutlivesALogThatLeavesDuringItsCheckpoint(t *testing.T) {
	onStore(t, func(b *bare) {
		for _, kind := range []disktest.Kind{disktest.KindSyncDir, disktest.KindSync} {
			for _, dropped := range []bool{true, false} {
				sh := b.newShard()
				sh.fill(1, 1, 1, 1)
				release := b.hold(kind, sh.ID().String())
				b.awaitCheckpoint()
				left := later(func() error {
					if dropped {
						return b.store.DropShards(sh.ID())
					}
					return sh.Reset(2)
				})
				release()
				b.Check(left())
				time.Sleep(atOnce) // The checkpoint ends.
				b.Check(b.store.Failed())
				b.crash(disktest.CrashKeep)
				b.sees("whether the store knows it after a kill", fmt.Sprint(!dropped), b.store.Holds(sh.ID()))
				if !dropped {
					sh.reopen()
					b.sees("its end, and its fault", "2 <nil>", sh.State().LogEnd, sh.Fault())
				}
			}
		}
	})
}

func TestStoreResumesItsStableOffset(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.append(inTransaction(7, new(sh.Ticket())))
		sh.commit(7)
		for _, replicated := range []bool{false, true} {
			b.crash(disktest.CrashKeep)
			sh.spec.Replicated = replicated
			sh.reopen()
			b.sees("the high watermark and the stable offset", "2 2", sh.State().HighWatermark, sh.State().LastStable)
			b.awaitCheckpoint()
		}
	})
}

func TestStoreRemovesEachJournalFileWithItsMarker(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.append(batchOf(1).durable(), batchOf(1).durable())
		b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindRemove})
		time.Sleep(5 * time.Minute) // The file is removed at the second attempt.
		b.sees("the journal files", "0", b.journalFiles())
		b.coolDown()
		b.sees("what the next start finds", "[]", b.store.RecoveryFindings())
	}, journalsEachRound)
}

func TestStoreSaysWhenItCannotRecordATruncationOrACheckpoint(t *testing.T) {
	onStore(t, func(b *bare) {
		f := func(prepare func(), do func(*shard)) {
			sh := b.newShard(oneSegment)
			sh.fill(1, 1)
			prepare()
			sh.reopen()
			b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: "index", Times: -1})
			do(sh)
			b.crash(disktest.CrashKeep)
		}
		f(func() {}, func(sh *shard) { b.wantError("a truncation", sh.Truncate(1), engine.ErrStorage) })
		f(b.coolDown, func(sh *shard) {
			files := len(segmentsOf(b.node))
			b.wantError("the first change after a clean stop", sh.Truncate(1), engine.ErrStorage)
			b.sees("the segments that it has made", "0", len(segmentsOf(b.node))-files)
		})
		f(func() {}, func(*shard) {
			b.awaitCheckpoint()
			b.sees("the checkpoints", "0", b.store.Metrics().Checkpoints.Load())
		})
	})
}

func TestStoreNamesAJournalFileThatIsDamaged(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.append(batchOf(1).durable())
		opens := b.node.Disk().Opens()
		sh.append(batchOf(1).durable(), batchOf(1).durable())
		b.sees("the files that the journal keeps open", "1", b.node.Disk().Opens()-opens)
		damaged := filesIn(b.node, "journal", ".v1")[0]
		b.flipBitAt(b.node, damaged, 100)
		b.crash(disktest.CrashKeep)
		b.sees("what recovery has found", "[the journal file "+damaged+" was damaged or torn]", b.store.RecoveryFindings())
		b.sees("whether it has announced the replay", "true", strings.Contains(b.log.String(), "replaying the journal"))
	}, journalsEachRound)
}

func TestStoreMakesADirectoryDurableThatAnOperatorHasJustMade(t *testing.T) {
	onStore(t, func(b *bare) {
		b.close()
		b.options.Dir += "-new"
		b.Check(b.node.Disk().MkdirAll(b.options.Dir))
		b.open()
		sh := b.newShard()
		sh.append(batchOf(1).durable())

		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("the durable records after a power cut", "1", sh.State().LogEnd)
	})
}

// The kernel reports lost pages only once, so the fsync after a failed writeback succeeds.
func TestStoreAcknowledgesNothingBehindAFailedWriteback(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWriteBack})
		for b.node.Disk().Count(disktest.KindWriteBack) == 0 {
			large := batchOf(1)
			large.bytes = 500_000
			sh.append(large)
			time.Sleep(atOnce) // A writeback that is due ends.
		}
		end := sh.State().LogEnd
		err := sh.submit(batchOf(1).durable())()

		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("whether a durable append was acknowledged, and survives a power cut", "false false", err == nil, sh.State().LogEnd > end)
	})
}

// Two logs roll in turns, until their dirty files fill the cache of open ones.
func TestEarlySyncsFsyncEachFileOnce(t *testing.T) {
	const openMax = 64
	onStore(t, func(b *bare) {
		shards, metrics := []*shard{b.newShard(), b.newShard()}, b.store.Metrics()
		for metrics.EarlySyncs.Load() == 0 {
			for _, sh := range shards {
				sh.fill(1)
			}
		}
		time.Sleep(time.Second)

		// The opener and the checkpointer may both have begun one.
		if syncs, most := metrics.Syncs.Load(), metrics.EarlySyncs.Load()*(openMax+1); syncs > most {
			b.T.Errorf("%d fsyncs for %d open files, want at most %d", syncs, openMax, most)
		}
	}, func(o *engine.Options) { o.OpenSegmentsMax = openMax })
}
