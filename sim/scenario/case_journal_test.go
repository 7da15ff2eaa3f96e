//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// The seeds have too few partitions for a journal file to be retired in several steps.

const slowFsync = 5 * time.Millisecond

// slowFsyncs is a disk on which the fsync of a segment takes slowFsync.
type slowFsyncs struct {
	began           []time.Time
	journalRemovals int
}

// startJournaled returns an auditor whose records all go through the journal of a single broker.
func (s *simulation) startJournaled(partitions int) (*auditor, *slowFsyncs) {
	s.StartAlone()
	s.openAdmin()
	n, disk := s.Nodes[0], new(slowFsyncs)
	a := s.newAuditorOf([]int32{n.ID}, partitions, map[string]string{"flush.messages": "1"})
	a.sizes = []int{500}
	s.Await("the audited topic takes records", a.produce)
	n.BeforeDiskOperation = func(k disktest.Kind, path string) {
		switch {
		case k == disktest.KindSync && strings.HasSuffix(path, ".msg"):
			disk.began = append(disk.began, time.Now())
			time.Sleep(slowFsync) // This is the latency of the disk.
		case k == disktest.KindRemove && strings.Contains(path, "/journal/"):
			disk.journalRemovals++
		}
	}
	return a, disk
}

// busyFraction returns the part of the time since the first fsync that the disk has spent on them.
func (d *slowFsyncs) busyFraction() float64 {
	return float64(time.Duration(len(d.began))*slowFsync) / float64(d.began[len(d.began)-1].Sub(d.began[0])+slowFsync)
}

func TestJournalFileIsRemovedOnlyAfterAllItsSegmentsAreFsynced(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		a, disk := s.startJournaled(60)
		for range 3 {
			// The pause lets the journal retire a file before it is so full that it hurries.
			for before := disk.journalRemovals; disk.journalRemovals == before; time.Sleep(100 * time.Millisecond) {
				a.produce()
			}
			s.Check(s.Nodes[0].Disk().SyncDir(s.Nodes[0].DataDir + "/journal")) // The kernel may make the removal durable at any time.
			a.audit(s.Nodes[0])
		}
	})
}

func TestJournalIsRetiredWithoutRestsWhenSpaceIsShort(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const partitions = 200
		s.Nodes[0].FixedStores = true
		a, disk := s.startJournaled(partitions)
		n := s.Nodes[0]
		defer s.produceSteadily(n.NewTopic(s.T, 1, pairs([]string{neverFsync})), 1, 20_000)()
		a.produce()
		bt.Want(s.T, "fsyncs of segments beside the journal", len(disk.began), 0)
		leaveRoom(100<<20, n) // A full journal would not fit.
		s.Await("the journal is empty", func() bool { return s.sumOf(n, "engine_journal_bytes", "") == 0 })
		if share := disk.busyFraction(); len(disk.began) < partitions || share < 0.8 {
			s.T.Errorf("%d fsyncs have used %.2f of the disk's time", len(disk.began), share)
		}
	})
}

func TestCheckpointsLeaveMostOfTheDiskToProducers(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const partitions = 200
		s.Nodes[0].FixedStores = true
		a, disk := s.startJournaled(partitions)
		defer s.produceSteadily(s.Nodes[0].NewTopic(s.T, 1, nil), 1, 20_000)()
		a.produce()
		s.Await("the segments are fsynced", func() bool { return len(disk.began) >= partitions })
		if share := disk.busyFraction(); share > 0.5 {
			s.T.Errorf("%d fsyncs have used %.2f of the disk's time", len(disk.began), share)
		}
	})
}

func TestAcksAllBehindAcksOneUsesTheJournalAndSurvivesPowerCuts(t *testing.T) {
	const partitions = 4
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.newTopic(partitions)
		end := int64(0)
		write := func(acks ...int16) {
			for _, a := range acks {
				produce(e.conn, toAll(topic, partitions, a, numbered(end, bt.Pick(10, 1000, 3000))))
				end++
			}
		}

		for _, mode := range disktest.CrashModes() {
			write(-1)
			e.inOneRound(func() { write(-1) }) // The journal begins.
			e.sees("the fsyncs of segments", "0", e.operations(disktest.KindSync, ".msg", func() { write(1, -1, 1, 1, 1, -1, -1, 1, -1) }))
			e.node.CutPower(mode)
			e.begin()
			for p := range int32(partitions) {
				e.sees("the log end after a power cut", fmt.Sprint(end), e.conn.LogEnd(topic, p))
			}
			e.sees("the records after a power cut", fmt.Sprint(end), len(e.recordsAt(e.node, topic)))
		}
	})
}

func TestStoreJournalsNothingBehindAnUnsyncedSegment(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.fill(1, 1)

		// A write ends one segment and begins the next, whose header a checkpoint makes durable meanwhile.
		release := b.hold(disktest.KindWrite, sh.folder()+ondisk.SegmentName(1))
		last, first := sh.submit(batchOf(1)), sh.submit(batchOf(1))
		b.awaitCheckpoint()
		release()
		b.Check(errors.Join(last(), first()))

		sh.append(batchOf(1).durable())
		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("the appends after a power cut", "[0 1 2 3 4]", sh.bases())
	}, journalsEachRound)
}

func TestStoreJournalsNoEarlierAppendThatItCannotVerify(t *testing.T) {
	onStore(t, func(b *bare) {
		for _, fault := range []string{"a wrong bit", "an error"} {
			sh := b.newShard(oneSegment)
			sh.append(batchOf(1).durable())
			sh.fill(1)

			path := b.node.DataDir + "/" + sh.folder() + ondisk.SegmentName(1)
			if fault == "an error" {
				b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindRead, Path: path, Err: syscall.EIO})
			} else {
				b.Check(b.node.Disk().FlipBit(path, sh.Reader().LogBytes()-10, 0, true /* once */))
			}
			sh.append(batchOf(1).durable())
			b.crash(disktest.CrashDrop)
			sh.reopen()
			b.sees("the appends after "+fault+" and a power cut", "[0 1 2]", sh.bases())
		}
	}, journalsEachRound)
}

// The disk moves 60 MB/s, and each fsync of a segment costs it 12 KiB besides the new bytes. The fuller it is, the more batches share one.
func TestStoreWritesLargerBatchesOnceAndSharesItsFsyncs(t *testing.T) {
	const batchBytes, batches, fsyncBytes = 32_000, 2000, 12 << 10
	onStore(t, func(b *bare) {
		var shards []*shard
		for range 32 {
			sh := b.newShard(oneSegment, func(c *engine.ShardConfig) { c.FlushMessages = 1 })
			sh.fill(1)
			shards = append(shards, sh)
		}

		dirty, written := map[string]int{}, 0
		b.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindSync && strings.HasSuffix(path, ".msg") {
				bytes := dirty[path] + fsyncBytes
				dirty[path] = 0
				written += bytes
				time.Sleep(time.Duration(bytes) * time.Second / 60e6)
			}
		}

		var waits []func() error
		for range batches {
			sh, a := bt.Pick(shards...), batchOf(1)
			a.bytes = batchBytes
			dirty[b.node.DataDir+"/"+sh.folder()+ondisk.SegmentName(1)] += batchBytes
			waits = append(waits, sh.submit(a))
			time.Sleep(batchBytes * time.Second / 55e6)
		}
		for _, wait := range waits {
			b.Check(wait())
		}
		b.node.BeforeDiskOperation = nil

		b.sees("the journal files", "0", b.journalFiles())
		b.between("the bytes written for each one appended", float64(written)/(batches*batchBytes), 1, 1.2)
	}, func(o *engine.Options) { o.JournalRoundMin = 0 }) // the default
}
