//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// The auditor sees an fsync that is missing. These see one that is not needed, or comes at the wrong time.

func TestFlushMessagesFsyncsEverySoManyRecords(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "flush.messages=3", "retention.ms=5000", "segment.ms=3000")
		write := func() { e.fill(topic, 0, 1, 10) }
		var fsyncs []int
		for range 9 {
			fsyncs = append(fsyncs, e.operations(disktest.KindSync, ".msg", write))
		}
		e.sees("the fsyncs of each append", "[0 0 1 0 0 1 0 0 1]", fsyncs)
		batched := e.newTopic(1, "flush.messages=3")
		e.sees("those of one batch of three", "1",
			e.operations(disktest.KindSync, ".msg", func() { e.conn.MustProduce(batched, 0, bt.BatchOf("a", "b", "c")) }))
		time.Sleep(3100 * time.Millisecond) // The segment grows old enough to be rolled.
		e.sees("the fsyncs of folders for a further segment", "1",
			e.operations(disktest.KindSyncDir, e.node.DataDir, func() { e.fill(topic, 0, 3, 10) }))

		// The third append waits for its fsync, and the fourth must not overtake it.
		release := e.hold(disktest.KindSync, ".msg")
		e.fill(topic, 0, 2, 10)
		var receives []func() *kmsg.ProduceResponse
		for offset := range int64(2) {
			receives = append(receives, send[*kmsg.ProduceResponse](e.dial(e.node), toAll(topic, 1, -1, numbered(14+offset, 10))))
			time.Sleep(atOnce) // It is written.
		}
		e.sees("the log end during the fsync", "14", e.conn.LogEnd(topic, 0))
		release()
		e.sees("the offsets", "14 15", receives[0]().Topics[0].Partitions[0].BaseOffset, receives[1]().Topics[0].Partitions[0].BaseOffset)
		time.Sleep(7 * time.Second) // Retention takes the last segment too, once no fsync is pending.
		e.sees("the log start", "16", e.conn.LogStart(topic, 0))
	})
}

func TestFlushIntervalFsyncsOnceAndOnTime(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		soon, late := e.newTopic(1, "flush.ms=1000"), e.newTopic(1, "flush.ms=2500")
		began, seen := time.Now(), map[bool][]time.Duration{}
		e.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if isSoon := strings.Contains(path, folderOf(soon, 0)); k == disktest.KindSync && strings.HasSuffix(path, ".msg") {
				seen[isSoon] = append(seen[isSoon], time.Since(began).Round(100*time.Millisecond))
			}
		}
		for range 10 {
			e.fill(late, 0, 1, 10)
			e.fill(soon, 0, 1, 10)
			time.Sleep(300 * time.Millisecond) // This is the pace of the producer.
		}
		time.Sleep(5 * time.Second) // The last intervals end.
		e.sees("the times of the fsyncs", "[1s 2.2s 3.4s] [2.5s 5.2s]", seen[true], seen[false])
	})
}

// inOneRound lets the appends of an action gather behind the fsync of a new topic. The node must have one CPU.
func (e *exact) inOneRound(do func()) {
	other := e.newTopic(1, fsyncEach)
	release := e.hold(disktest.KindSync, folderOf(other, 0)+ondisk.SegmentName(1))
	defer send[*kmsg.ProduceResponse](e.dial(e.node), toAll(other, 1, -1, numbered(0, 100_000)))()
	time.Sleep(atOnce) // That fsync begins.
	time.AfterFunc(atOnce, release)
	do()
}

func TestJournalServesARoundWithOneFsyncAndIsRemovedLater(t *testing.T) {
	const rounds = 200
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.newTopic(3, fsyncEach)
		write := func(partitions int32) { produce(e.conn, toAll(topic, partitions, -1, numbered(0, 1000))) }
		files := func() []int {
			return []int{len(filesIn(e.node, "journal", ".v1")), len(filesIn(e.node, "", ".journal"))}
		}
		together := func(partitions int32) { e.inOneRound(func() { write(partitions) }) }
		write(3)
		e.counted("a round of two partitions", e.node, counts{"engine_journal_syncs_total": 0, "engine_syncs_total": 3}, func() { together(2) })
		e.counted("a round of three", e.node, counts{"engine_journal_syncs_total": 1, "engine_syncs_total": 2}, func() { together(3) })
		sizes, began := map[float64]bool{}, time.Now()
		e.counted("further rounds", e.node, counts{"engine_journal_entries_total": 3 * rounds}, func() {
			e.sees("the fsyncs of segments", "0", e.operations(disktest.KindSync, ".msg", func() {
				for range rounds {
					write(3)
					sizes[float64(e.sizeOf(filesIn(e.node, "journal", ".v1")[0]))] = true
				}
			}))
		})
		e.between("the sizes that the journal file has had", float64(len(sizes)), 2, 6)
		e.between("the bytes written to it", e.sumOf(e.node, "engine_journal_written_bytes_total", ""), rounds*3000, rounds*20_000)
		e.counted("a round of one partition beside a journal", e.node, counts{"engine_journal_syncs_total": 1, "engine_syncs_total": 1},
			func() { write(1) })
		e.sees("the journal files and their markers", "[1 1]", files())
		time.Sleep(time.Until(began.Add(70 * time.Second))) // The file is sealed after a minute.
		write(3)
		e.sees("those after a minute", "[2 2]", files())
		time.Sleep(time.Until(began.Add(170 * time.Second))) // It is removed after three.
		e.sees("those before the third minute ends", "[2 2]", files())
		time.Sleep(15 * time.Second) // It has ended.
		e.sees("those after it", "[1 1]", files())
		time.Sleep(70 * time.Second) // So has that of the second file.
		e.sees("those at rest, and their bytes", "[0 0] 0", files(), e.sumOf(e.node, "engine_journal_bytes", ""))
	})
}

func TestCheckpointBoundsWhatRecoveryScans(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		scannedAfterKill := func() float64 {
			e.kill(e.node)
			e.begin()
			return e.sumOf(e.node, "engine_recovered_bytes", "")
		}
		e.counted("half a minute of appends", e.node, counts{"engine_checkpoints_total": 0}, func() {
			for range 30 {
				e.fill(topic, 0, 1, 10_000)
				time.Sleep(time.Second) // This is the pace of the producer.
			}
		})
		e.counted("the next two minutes", e.node, counts{"engine_checkpoints_total": 1}, func() { time.Sleep(2 * time.Minute) })
		e.fill(topic, 0, 1, 1000)
		e.between("the bytes scanned after an interval", scannedAfterKill(), 1000, 2000)

		e.node.FixedStores = false // A checkpoint is then due after 1 MiB at most.
		scannedAfterKill()
		checkpointsFor := func(appends, bytes int) float64 {
			return e.increases(e.node, func() {
				for range appends {
					e.fill(topic, 0, 1, bytes)
					time.Sleep(10 * time.Millisecond) // A checkpoint that is due is committed.
				}
			}, "millrace_engine_checkpoints_total")[0]
		}
		e.between("the checkpoints for large appends", checkpointsFor(60, 50_000), 2, 60)
		e.between("those for small ones after them", checkpointsFor(20, 1), 0, 1)
		e.between("the bytes scanned after a burst", scannedAfterKill(), 0, 1<<20)
		e.troubled = true
	})
}

func TestTransactionOnOneReplicaIsFsynced(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		x := e.conn.NewTransactor(e.newTopic(1))
		fsyncs := func(do func()) int { return e.operations(disktest.KindSync, ".msg", do) }
		e.sees("the fsyncs for a batch, for one outside the transaction and for the marker", "1 0 1", fsyncs(func() { x.Produce(12, "v") }),
			fsyncs(func() { e.fill(x.Topic, 0, 1, 10) }), fsyncs(func() { x.End(5, true); x.AwaitState("CompleteCommit") }))
	})
}

// The sizes that a start draws make the journal's sixteen files small enough to fill.
func TestJournalStaysWithinItsFiles(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.FixedStores, e.node.Host().CPUs, e.node.SlowDisk = false, 1, 200*time.Microsecond
		e.begin()
		topic := e.newTopic(4, fsyncEach)
		filesAfterBurst := func() float64 {
			for range 360 {
				produce(e.conn, toAll(topic, 4, -1, numbered(0, 15_000)))
			}
			time.Sleep(100 * time.Millisecond) // The journal removes what it must.
			return float64(len(filesIn(e.node, "journal", ".v1")))
		}
		e.between("the files after a burst", filesAfterBurst(), 1, 8)
		release := e.hold(disktest.KindRemove, "/journal/")
		e.between("the files while none can be removed", filesAfterBurst(), 2, 17)
		e.between("their bytes", e.sumOf(e.node, "engine_journal_bytes", ""), 0, 17<<20)
		release()
	})
}

func TestSegmentsAreFsyncedWhenTheJournalCannotBeWritten(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs = true, 1
		e.begin()
		for _, kind := range []disktest.Kind{disktest.KindCreate, disktest.KindWrite} {
			topic := e.newTopic(3, fsyncEach)
			produce(e.conn, toAll(topic, 3, -1, numbered(0, 10)))
			e.node.Disk().Inject(disktest.Fault{Kind: kind, Path: "/journal/", Times: -1, Err: syscall.ENOSPC})
			e.inOneRound(func() {
				e.sees("the fsyncs of its segments", "3", e.operations(disktest.KindSync, fmt.Sprintf("%x", topic.ID), func() {
					e.sees("the code", "0", produce(e.conn, toAll(topic, 3, -1, numbered(1, 10)))[2].ErrorCode)
				}))
			})
			e.node.CutPower(disktest.CrashDrop)
			e.begin()
			e.sees("the records after a power cut", "2", e.numberedIn(e.conn.Fetch(topic, 2, 0), 0))
		}
	})
}

// A volume that is unmounted leaves a path that can still be written, on another disk.
func TestNoFileIsCreatedOnceTheDirectoryIsGone(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs = true, 1
		e.begin()
		for _, needs := range []string{"a segment", "a journal file"} {
			topic, dir := e.newTopic(3, fsyncEach), e.node.DataDir
			if needs == "a journal file" {
				produce(e.conn, toAll(topic, 3, -1, numbered(0, 10)))
			}
			e.inOneRound(func() {
				e.Check(e.node.Disk().Rename(dir, dir+"-gone"))
				e.sees("the code of an append that needs "+needs, fmt.Sprint(bt.ErrKafkaStorage),
					produce(e.conn, toAll(topic, 3, -1, numbered(1, 10)))[2].ErrorCode)
			})
			_, err := e.node.Disk().List(dir)
			e.sees("whether the directory is still gone", "true", err != nil)
			e.kill(e.node)
			e.Check(e.node.Disk().Rename(dir+"-gone", dir))
			e.begin()
		}
	})
}

func TestAppendDuringAnFsyncGetsOneOfItsOwn(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, "flush.ms=100")
		release := e.hold(disktest.KindSync, ".msg")
		e.fill(topic, 0, 1, 10)
		time.Sleep(110 * time.Millisecond) // The first fsync begins.
		e.fill(topic, 0, 1, 10)
		release()
		time.Sleep(atOnce) // It ends.
		e.sees("the further fsyncs", "1", e.operations(disktest.KindSync, ".msg", sleeping(time.Second)))
	})
}

// The kernel reports a failed writeback to one fsync only, so the success of another at the same time proves nothing.
func TestFsyncBesideOneThatFailsAcknowledgesNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic, fsyncs := e.newTopic(1, "flush.ms=100", "flush.messages=2"), 0
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg", After: 1}) // The fsync that ends last fails.
		e.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindSync && strings.HasSuffix(path, ".msg") {
				if fsyncs++; fsyncs == 1 {
					time.Sleep(50 * time.Millisecond) // The failure takes its time.
				}
			}
		}
		e.fill(topic, 0, 1, 10)
		time.Sleep(110 * time.Millisecond) // The fsync of flush.ms begins.
		e.sees("the code of the second append", fmt.Sprint(bt.ErrKafkaStorage),
			produce(e.conn, toAll(topic, 1, -1, numbered(1, 10)))[0].ErrorCode)
		time.Sleep(atOnce) // Both fsyncs have ended.
		e.complains("timed flush failed", "takes no more writes")
		e.kill(e.node)
		e.begin()
	})
}
