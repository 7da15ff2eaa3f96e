//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// A random fault seldom meets the first operation of its kind, or the one in the middle of a pipeline. These tests fail each in turn.

func TestEachFailedWriteIsUndone(t *testing.T) {
	failEach(t, disktest.KindWrite, ".msg", smallSegments)
}
func TestEachFailedCreationIsUndone(t *testing.T) {
	failEach(t, disktest.KindCreate, "", smallSegments, fsyncEach)
}
func TestEachFailedMkdirIsUndone(t *testing.T) { failEach(t, disktest.KindMkdir, "", fsyncEach) }

func TestEachFailedFsyncEndsAllWrites(t *testing.T) {
	failEach(t, disktest.KindSync, ".msg", smallSegments, fsyncEach)
}
func TestEachFailedFolderFsyncEndsAllWrites(t *testing.T) {
	failEach(t, disktest.KindSyncDir, "", fsyncEach)
}

func TestEachFailedJournalCreationIsMadeUpFor(t *testing.T) {
	failEach(t, disktest.KindCreate, "journal", fsyncEach)
}
func TestEachFailedJournalWriteIsMadeUpFor(t *testing.T) {
	failEach(t, disktest.KindWrite, "/journal/", fsyncEach)
}
func TestEachFailedJournalFsyncEndsAllWrites(t *testing.T) {
	failEach(t, disktest.KindSync, "/journal/", fsyncEach)
}

// retrier is an idempotent producer with a consumer at its heels. Each attempt has another value, so a record of a failed one shows.
type retrier struct {
	*exact
	topic    bt.Topic
	stored   [retriedPartitions][]string // by offset, which is also the sequence
	attempts int
	refused  bool
	fsyncs   bool // What was acknowledged must survive a power cut.
	// doubtful is set if the fault fails the directory. A refused batch may then be in the log after the restart.
	doubtful bool
}

const retriedPartitions = 4

// failEach repeats a producer's work on new topics, with a failure of the first operation of a kind, then of the second, and so on.
func failEach(t *testing.T, kind disktest.Kind, path string, configs ...string) {
	exactly(t, 1, func(e *exact) {
		e.troubled, e.node.Host().CPUs, e.node.SlowDisk = true, 1, 200*time.Microsecond // Appends gather behind a slow fsync.
		e.begin()
		fatal, after := kind == disktest.KindSync || kind == disktest.KindSyncDir, int64(0)
		for met := true; met && !e.T.Failed(); after++ {
			fault := disktest.Fault{Kind: kind, Path: path, After: after, WrittenBytes: bt.Pick[int64](0, 100, 450),
				Err: bt.Pick(syscall.EIO, syscall.ENOSPC, syscall.ENOSPC)}
			r := &retrier{exact: e, topic: e.newTopic(retriedPartitions, configs...), fsyncs: slices.Contains(configs, fsyncEach)}
			r.doubtful = fatal || kind == disktest.KindWrite && fault.Err == syscall.EIO
			logged := len(e.node.Log())
			e.node.Disk().Inject(fault)
			met = int64(e.operations(kind, path, r.write)) > after
			e.node.Disk().ClearFaults()
			if log := e.node.Log()[logged:]; r.refused && !complaintLine.MatchString(log) || met && r.doubtful && !r.refused {
				e.T.Errorf("operation %d has failed, refused is %v, and the log has %q", after, r.refused, log)
			}
			if rand.IntN(2) == 0 && e.sumOf(e.node, "engine_failed", "") == 0 { // A restart would hide a leak.
				e.weigh()
			}
			r.restart()
		}
		e.between("the operations that were tried", float64(after), 2, 100)
	})
}

// write sends two batches by themselves, and then several at once that span segments.
func (r *retrier) write() {
	for _, end := range []int{1, 2, 7} {
		for slices.ContainsFunc(r.stored[:], func(values []string) bool { return len(values) < end }) && !r.T.Failed() {
			if !r.attempt(end) {
				r.awaitDisk()
			}
			r.verify()
		}
	}
}

// attempt sends the missing batches up to a sequence without waiting, and reports whether all were stored.
func (r *retrier) attempt(end int) (all bool) {
	r.attempts++
	var receives []func()
	all = true
	for sequence := range end {
		value := fmt.Sprintf("%-300s", fmt.Sprint(sequence, "/", r.attempts))
		req := toAll(r.topic, retriedPartitions, -1, bt.BatchOf(value).Idempotent(7, 0, int32(sequence)))
		parts := &req.Topics[0].Partitions
		*parts = slices.DeleteFunc(*parts, func(p kmsg.ProduceRequestTopicPartition) bool { return len(r.stored[p.Partition]) > sequence })
		receive := send[*kmsg.ProduceResponse](r.conn, req)
		receives = append(receives, func() {
			for _, topic := range receive().Topics {
				for _, p := range topic.Partitions {
					all = r.note(p, sequence, value) && all
				}
			}
		})
	}
	r.takes("the answers", 0, 100*time.Millisecond, func() {
		for _, receive := range receives {
			receive()
		}
	})
	return all
}

func (r *retrier) note(p kmsg.ProduceResponseTopicPartition, sequence int, value string) (stored bool) {
	values := &r.stored[p.Partition]
	switch behindRefused := len(*values) < sequence; {
	case p.ErrorCode == 0 && p.BaseOffset == int64(sequence) && (!behindRefused || r.doubtful):
		*values = append(*values, value)
		return true
	case p.BaseOffset == -1 && (p.ErrorCode == bt.ErrKafkaStorage || p.ErrorCode == bt.ErrOutOfOrderSequence && behindRefused):
		r.refused = true
	default:
		r.T.Fatalf("partition %d has %d records, and answers sequence %d with code %d and offset %d",
			p.Partition, len(*values), sequence, p.ErrorCode, p.BaseOffset)
	}
	return false
}

// awaitDisk waits until a disk that has refused a write is tried again. For a failed directory only a restart helps.
func (r *retrier) awaitDisk() {
	time.Sleep(time.Second) // This is the backoff of the producer.
	if r.doubtful {
		r.sees("whether the directory has failed", "1", r.sumOf(r.node, "engine_failed", ""))
		r.sees("the answer to a Produce", fmt.Sprint(bt.ErrKafkaStorage), produce(r.conn, toAll(r.topic, 1, -1, bt.BatchOf("v")))[0].ErrorCode)
		r.restart()
	}
	r.wantAtRest()
}

// restart ends the node abruptly, and expects the same records afterwards unless the topic is deleted.
func (r *retrier) restart() {
	exists := r.conn.TopicExists(r.topic.Name)
	if r.fsyncs {
		r.node.CutPower(disktest.CrashDrop)
	} else {
		r.kill(r.node)
	}
	if r.begin(); exists {
		r.verify()
	}
}

func (r *retrier) verify() {
	for p, part := range fetch(r.conn, bt.FetchRequest(12, 0, r.topic, fromAll(retriedPartitions, 0)...)).Topics[0].Partitions {
		if r.doubtful && part.ErrorCode == bt.ErrKafkaStorage {
			continue
		}
		var got []string
		for _, record := range r.conn.Records(r.topic, int32(p), 0) {
			got = append(got, string(record.Value))
		}
		same := func(a, b string) bool { return a == b || r.doubtful && a[0] == b[0] }
		if want := r.stored[p]; len(got) < len(want) || !slices.EqualFunc(got[:len(want)], want, same) || len(got) > len(want) && !r.doubtful {
			r.T.Fatalf("partition %d has %v, and %v was acknowledged", p, strings.Fields(strings.Join(got, "")), strings.Fields(strings.Join(want, "")))
		}
	}
}

// failGathered lets batches gather behind a write that succeeds, and fails their write after so many bytes. One more batch arrives
// during that write. It returns the codes of all but the first.
func (e *exact) failGathered(topic bt.Topic, written int64, first *bt.Batch, gathered ...*bt.Batch) (codes []int16) {
	var receives []func() *kmsg.ProduceResponse
	write := func(b *bt.Batch) {
		receives = append(receives, send[*kmsg.ProduceResponse](e.dial(e.node), toAll(topic, 1, -1, b)))
		time.Sleep(time.Millisecond) // The requests arrive in this order.
	}
	e.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
		if k == disktest.KindWrite && strings.HasSuffix(path, ".msg") {
			time.Sleep(time.Duration(len(gathered))*time.Millisecond + 700*time.Microsecond) // This is the latency of the disk.
		}
	}
	write(first)
	for _, b := range gathered {
		write(b)
	}
	e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentsOfTopic(e.node, topic.ID)[0],
		WrittenBytes: written, Err: syscall.ENOSPC})
	time.Sleep(time.Millisecond) // The second write begins.
	write(bt.BatchOf("behind"))
	for _, receive := range receives[1:] {
		codes = append(codes, receive().Topics[0].Partitions[0].ErrorCode)
	}
	e.node.BeforeDiskOperation = nil
	e.node.Disk().ClearFaults()
	e.complains("append failed")
	time.Sleep(time.Second) // The disk is tried again.
	e.wantAtRest()
	return codes
}

func TestRecoveryIgnoresWholeAppendsOfAFailedWrite(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 300)
		e.counted("a failed write", e.node, counts{"topic_refused_batches_total": 4, "engine_write_errors_total": 1}, func() {
			e.sees("its codes", fmt.Sprintf("[%[1]d %[1]d %[1]d %[1]d]", bt.ErrKafkaStorage),
				e.failGathered(topic, 1000, numbered(1, 300), numbered(2, 300), numbered(3, 300), numbered(4, 300)))
		})
		e.fill(topic, 0, 1, 300)
		e.kill(e.node)
		e.begin()
		e.sees("the records after a kill", "3", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
	})
}

func TestFailedWriteTakesBackItsSegmentsAndItsProducers(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, smallSegments)
		of := func(id int64, epoch int16, sequence int32, offset int64) *bt.Batch {
			return numbered(offset, 300).Idempotent(id, epoch, sequence)
		}
		e.conn.MustProduce(topic, 0, of(7, 0, 0, 0))
		codes := e.failGathered(topic, 0, of(7, 0, 1, 1), of(7, 0, 2, 2), of(7, 1, 0, 3), of(8, 0, 0, 4), of(8, 0, 1, 5), of(7, 1, 1, 6))
		e.sees("the codes, the segments and the producers", fmt.Sprintf("[%[1]d %[1]d %[1]d %[1]d %[1]d %[1]d] 1 [7/0/1/-1]", bt.ErrKafkaStorage),
			codes, len(segmentsOf(e.node)), e.producersOf(topic))
		e.sees("a later batch of the producer that is unknown again", fmt.Sprint(bt.ErrNotEnoughReplicas),
			e.conn.Produce(topic, 0, of(8, 0, 5, 3).Encode()).ErrorCode)
		e.sees("the offsets of a retry and of the next batches", "1 2 3",
			e.conn.MustProduce(topic, 0, of(7, 0, 1, 1)), e.conn.MustProduce(topic, 0, of(7, 0, 2, 2)), e.conn.MustProduce(topic, 0, of(8, 0, 5, 3)))
		time.Sleep(time.Minute) // A checkpoint is made.
		e.sees("the checkpoints, the open segments and the records", "1 2 4",
			e.sumOf(e.node, "engine_checkpoints_total", ""), e.sumOf(e.node, "engine_segments_open ", ""), len(e.conn.Records(topic, 0, 0)))
	})
}

func TestRollPassesOverAFileThatHasItsName(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 3, 300)
		path := filepath.Join(filepath.Dir(segmentsOf(e.node)[0]), ondisk.SegmentName(2))
		e.Check(ondisk.ReplaceFile(e.node.Disk(), path, []byte("foreign"), true /* durable */))
		e.fill(topic, 0, 1, 300)
		e.sees("the size of that file, and the records", "7 4", e.sizeOf(path), len(e.conn.Records(topic, 0, 0)))
	})
}

func TestCheckpointSkipsAPartitionThatIsDeletedDuringItsFsync(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		kept, doomed := e.newTopic(1), e.newTopic(1)
		for _, topic := range []bt.Topic{doomed, kept} {
			e.conn.MustProduce(topic, 0, numbered(0, 10).Idempotent(7, 0, 0))
		}
		release := e.hold(disktest.KindSyncDir, strings.TrimSuffix(folderOf(doomed, 0), "/"))
		for before := e.node.Disk().Count(disktest.KindSyncDir); e.node.Disk().Count(disktest.KindSyncDir) == before; {
			time.Sleep(100 * time.Millisecond) // The checkpoint falls due.
		}
		deleted := send[*kmsg.DeleteTopicsResponse](e.conn, inVersion(5, bt.DeleteTopicsRequest(doomed.Name)))
		time.Sleep(100 * time.Millisecond) // The partition is dropped.
		release()
		deleted()
		time.Sleep(time.Second) // The checkpoint is committed.
		e.sees("the checkpoints", "1", e.sumOf(e.node, "engine_checkpoints_total", ""))
		e.node.Stop(e.T)
		e.begin()
		e.sees("the producers of the other partition", "[7/0/0/-1]", e.producersOf(kept))
	})
}

// After a crash the dirty files are not open, and unlike an fsync an open can be tried again.
func TestFsyncWaitsForADescriptor(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(600)
		produce(e.conn, toAll(topic, 600, -1, numbered(0, 10)))
		e.kill(e.node)
		e.node.FixedStores = false // It then keeps 512 files open at most.
		e.begin()
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindOpen, Path: ".msg", Times: -1, Err: syscall.EMFILE})
		e.counted("a minute", e.node, counts{"engine_failed": 0, "engine_checkpoints_total": 0}, sleeping(time.Minute))
		e.sees("the directories that are unwritable", "1", e.sumOf(e.node, "disk_unwritable", ""))
		e.node.Disk().ClearFaults()
		time.Sleep(time.Second) // The open is tried again.
		e.troubled = true
		e.complains("fsync is delayed")
		e.between("the checkpoints", e.sumOf(e.node, "engine_checkpoints_total", ""), 600, 600)
	})
}

// The writes are too small for io_uring, and so little time passes that only their count can prompt a look at the free space.
func TestBurstOfSmallAppendsStopsAtTheFloorOfFreeSpace(t *testing.T) {
	const room, partitions, bytes = 1500 << 10, 20, 300
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(partitions)
		produce(e.conn, toAll(topic, partitions, -1, numbered(0, bytes)))
		leaveRoom(room, e.node)
		stored := 0
		for stored < 2*room && produce(e.conn, toAll(topic, partitions, -1, numbered(0, bytes)))[0].ErrorCode == 0 {
			stored += partitions * bytes
		}
		e.between("the bytes that were taken", float64(stored), room/2, room*3/2)
		e.node.Disk().SetCapacity(0)
	})
}

func TestNodeIsReadyAgainWithTheFirstWriteAfterARefusal(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Err: syscall.EDQUOT})
		write := func() string {
			code := produce(e.conn, toAll(topic, 1, -1, numbered(1, 10)))[0].ErrorCode
			_, readyz := e.node.AskAdmin(e.T, "GET", "/readyz")
			return fmt.Sprint(code, "/", strings.Contains(readyz, "refused"))
		}
		e.sees("the code, and whether /readyz names a refusal", fmt.Sprintf("%d/true 0/false", bt.ErrKafkaStorage), write(), write())
	})
}

func TestSegmentThatCannotBeOpenedMakesItsDirectoryUnwritable(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.node.Stop(e.T)
		e.begin()
		end := noDescriptors.sparingState(e.node)
		for range 10 {
			e.sees("the code", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(1, 10)))[0].ErrorCode)
			time.Sleep(500 * time.Millisecond) // This is the backoff of the producer.
		}
		e.sees("the directories that are unwritable", "1", e.sumOf(e.node, "disk_unwritable", ""))
		end()
	})
}

func TestFirstWriteOfASegmentFailsAndTheSegmentIsUsedAgain(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic, second := e.newTopic(1, smallSegments), ondisk.SegmentName(2)
		e.fill(topic, 0, 3, 300)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: second, After: 1, Err: syscall.ENOSPC})
		e.sees("the code and the segments", fmt.Sprint(bt.ErrKafkaStorage, 2),
			produce(e.conn, toAll(topic, 1, -1, numbered(3, 300)))[0].ErrorCode, len(segmentsOf(e.node)))
		e.wantAtRest()
		e.fill(topic, 0, 1, 300)
		e.sees("the segments after the retry", "2", len(segmentsOf(e.node)))
	})
}

// Recovery would cut the log at the base offset of that file, unless a later segment supersedes it.
func TestSegmentThatCannotBeTakenBackLosesNoLaterRecord(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 1, 300)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindRemove, Path: ondisk.SegmentName(2)})
		e.failGathered(topic, 0, numbered(1, 10), numbered(2, 300), numbered(3, 1000))
		e.complains("segment remove failed")
		e.fill(topic, 0, 3, 10)
		e.kill(e.node)
		e.begin()
		e.sees("the records after a kill", "5", len(e.conn.Records(topic, 0, 0)))
	})
}

func TestRetentionThatCannotCreateASegmentTriesAgain(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "retention.ms=1000")
		e.fill(topic, 0, 1, 10)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", Err: syscall.EMFILE})
		time.Sleep(3 * time.Second) // The record expires.
		e.sees("the log start", "1", e.conn.LogStart(topic, 0))
		e.complains("segment roll failed")
	})
}

// A leader withholds its high watermark until that has reached the start of its epoch.
func TestFailedWriteLeavesTheStartOfTheEpochAlone(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 1, 10)
		defer hang(p.follower, ".msg")()
		write := func() int16 { return produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))[0].ErrorCode }
		write()
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Err: syscall.ENOSPC})
		e.sees("the code, and the latest offset", fmt.Sprint(bt.ErrKafkaStorage, 1), write(), e.conn.ListOffset(topic, 0, -1).Offset)
	})
}
