//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// After a failed fsync the page cache has records that the disk lacks, so a kill hides the loss and a later power cut shows it.

// failStop stops the first node while no segment can be fsynced.
func (e *exact) failStop() {
	e.troubled = true
	e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg", Times: -1})
	e.node.Terminate(e.T)
	e.sees("the exit status", "1", e.node.AwaitExit(e.T))
	e.node.Disk().ClearFaults()
}

func TestStartAfterAFailedFsyncWritesTheRecordsAgain(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 3, 10)
		e.failStop()
		e.begin()
		e.between("the bytes that the next start has scanned", e.sumOf(e.node, "engine_recovered_bytes", ""), 300, 1000)
		e.node.Stop(e.T)
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records after a power cut", "3", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		e.sees("whether a journal was replayed", "false", strings.Contains(e.node.Log(), "replaying the journal"))
	})
}

// killedBeforeFsync returns a topic with two records, of which the second is only in the page cache of the killed node.
func (e *exact) killedBeforeFsync() bt.Topic {
	e.troubled = true
	e.begin()
	topic := e.newTopic(1, fsyncEach)
	e.fill(topic, 0, 1, 10)
	e.hold(disktest.KindSync, ".msg")
	e.conn.Send(toAll(topic, 1, -1, numbered(1, 10)), 12)
	time.Sleep(atOnce) // The record is written, and waits for its fsync.
	e.kill(e.node)
	e.node.Disk().ClearFaults()
	return topic
}

func TestRecordWhoseFsyncAKillPreventedIsDurableOnceItIsServed(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		topic := e.killedBeforeFsync()
		e.begin()
		e.sees("the records after the kill", "2", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("those after a power cut", "2", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
	})
}

// Reads go on, since a start cannot tell which records of the tail were acknowledged.
func TestRecoveredTailThatCannotBeFsyncedStopsWritesButNotReads(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		topic := e.killedBeforeFsync()
		e.complains("data directory takes no more writes")
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg"})
		e.node.Spawn(e.T)
		e.Await("the broker serves", func() bool { return strings.Count(e.node.Log(), "broker ready") == 2 })
		e.conn = e.dial(e.node)
		e.sees("the records", "2", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		e.sees("the code of a Produce", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(2, 10)))[0].ErrorCode)
		e.kill(e.node)
		e.begin()
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records after a restart and a power cut", "2", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
	})
}

func TestFolderThatIsGoneAtItsFsyncAcknowledgesNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, fsyncEach)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSyncDir, Path: strings.TrimSuffix(folderOf(topic, 0), "/"), Err: syscall.ENOENT})
		e.sees("the code", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(0, 10)))[0].ErrorCode)
		e.kill(e.node)
		e.begin()
	})
}

// journaled returns a topic with two records in each partition, of which only the journal has made the second durable.
func (e *exact) journaled(partitions int32) bt.Topic {
	topic := e.newTopic(int(partitions), fsyncEach)
	produce(e.conn, toAll(topic, partitions, -1, numbered(0, 10)))
	e.inOneRound(func() { produce(e.conn, toAll(topic, partitions, -1, numbered(1, 10))) })
	return topic
}

func (e *exact) journalFiles() int { return len(filesIn(e.node, "journal", ".v1")) }

func TestJournalOutlivesAFailedFsyncOfItsSegments(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.journaled(3)
		e.failStop()
		e.sees("the journal files, and whether a retry is promised", "1 false", e.journalFiles(), strings.Contains(e.node.Log(), "retrying"))
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records after a power cut", "2", e.numberedIn(e.conn.Fetch(topic, 2, 0), 0))
	})
}

func TestJournalFileThatCannotBeRemovedIsTriedAgain(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		for i, fault := range []disktest.Fault{
			{Kind: disktest.KindRemove, Path: "/journal/"}, {Kind: disktest.KindSyncDir, Path: e.node.DataDir, Err: syscall.EMFILE},
		} {
			e.journaled(3)
			time.Sleep(170 * time.Second) // The file is about to be removed.
			e.node.Disk().Inject(fault)
			time.Sleep(time.Minute) // The first attempt fails, and the second succeeds.
			e.sees("the journal files, the warnings and whether the directory has failed", fmt.Sprint(0, i+1, 0),
				e.journalFiles(), strings.Count(e.node.Log(), "journal file cannot be removed"), e.sumOf(e.node, "engine_failed", ""))
		}
		e.complains("journal file cannot be removed")
		e.runFor(10 * time.Minute)
	})
}

// A replay would put such an entry behind a hole.
func TestJournalTakesNoAppendBehindASegmentThatIsNotDurable(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs = true, 1
		e.begin()
		e.journaled(3)
		topic := e.newTopic(1, smallSegments, "flush.messages=4")
		e.fill(topic, 0, 4, 300)
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records after a power cut", "4", len(e.conn.Records(topic, 0, 0)))
	})
}

func TestEachLostOrDamagedJournalFileIsNamed(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs = true, 1
		e.begin()
		e.journaled(3)
		time.Sleep(70 * time.Second) // The first file is sealed.
		e.journaled(3)
		e.node.CutPower(disktest.CrashDrop)
		for _, path := range filesIn(e.node, "journal", ".v1") {
			e.Check(e.node.Disk().Remove(path))
		}
		e.begin()
		e.sees("the files that are reported", "2", strings.Count(e.node.Log(), `msg="journal file is missing`))
	})
}

// The journal is written in two ways, by turns.
func TestIOErrorOfEachJournalWriteEndsAllWrites(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs = true, 1
		for after := range int64(4) {
			e.begin()
			topic := e.journaled(3)
			e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: "/journal/", After: after})
			for range after {
				e.fill(topic, 0, 1, 4000)
			}
			e.sees("the code", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(0, 10)))[0].ErrorCode)
			e.kill(e.node)
		}
		e.begin()
	})
}
