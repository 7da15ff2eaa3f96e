//go:build sim

package scenario

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// A sweep, a timeout or the next pull makes up for a change of role that is missed, so a seed sees only a short pause.

func (e *exact) reassign(topic bt.Topic, partition int32, replicas ...int32) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic.Name,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}}}
	e.sees("whether the reassignment is accepted", "true", lab.Reassigned(e.conn.Request(req, 1).(*kmsg.AlterPartitionAssignmentsResponse)))
}

func (e *exact) move(n *bt.Node, topic bt.Topic, partition int32, dir string) {
	n.Request(e.T, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic.Name, Partitions: []int32{partition}}}}}}, 2)
}

func TestFollowerThatIsElectedDuringAWriteLeadsWhenThatEnds(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		for range 4 {
			topic, next := e.newTopic(1), e.Nodes[1]
			e.fill(topic, 0, 1, 10)
			thaw := hang(next, folderOf(topic, 0))
			produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))
			e.reassign(topic, 0, 2, 1, 3)
			e.conn.Send(kmsg.NewPtrElectLeadersRequest(), 2)
			next.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader == next.ID })
			time.Sleep(10*time.Millisecond + rand.N(400*time.Millisecond)) // The others pull from it.
			write := func() int16 { return produce(e.dial(next), toAll(topic, 1, -1, numbered(2, 10)))[0].ErrorCode }
			e.sees("its answer meanwhile", "6", write())
			thaw()
			time.Sleep(atOnce) // The write ends.
			e.takes("its first record", 0, 2*atOnce, func() { e.sees("the code", "0", write()) })
			e.conn = e.dial(e.node)
		}
	})
}

func TestLeaderThatIsReplacedDuringAWritePullsWhenThatEnds(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 1, 10)
		release := e.hold(disktest.KindWrite, folderOf(topic, 0))
		stray := e.awaiting(topic, 5000)
		e.reassign(topic, 0, p.follower.ID, p.leader.ID)
		e.conn.Request(kmsg.NewPtrElectLeadersRequest(), 2)
		e.sees("the answer to the append", "6/-1", stray())
		e.node, e.conn = p.follower, e.dial(p.follower)
		next := e.awaiting(topic, 5000)
		time.Sleep(20 * time.Millisecond) // The former leader could have pulled it.
		release()
		e.takes("a record of the successor", 0, 3*atOnce, func() { e.sees("its answer", "0/1", next()) })
		e.counted("a large record at the former leader", p.leader, counts{`engine_written_bytes_total{path="ring"`: 0},
			func() { e.fill(topic, 0, 1, 100_000) })
		e.sees("how often it has started over, or could not follow", "0 0",
			e.sumOf(p.leader, "replication_resets_total", ""), strings.Count(p.leader.Log(), "cannot follow"))
	})
}

func TestRaisingMinISRHoldsTheHighWatermarkOfALoneLeader(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		p.leaveBehind(1, 10, topic)
		e.sees("the change", "0", e.conn.AlterTopic(topic.Name, bt.Change("min.insync.replicas", 0, new("2"))))
		produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))
		e.sees("the committed records", "1", e.conn.LogEnd(topic, 0))
		e.begin()
	})
}

func TestLeaderThatMovesToAnotherDirectoryStillWaitsForItsFollower(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		for _, n := range e.Nodes {
			n.Settings["log.dirs"] = n.DataDir + "," + n.DataDir + "-second"
		}
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 1, 10)
		defer hang(p.follower, folderOf(topic, 0))()
		produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))
		from := segmentsOfTopic(e.node, topic.ID)[0]
		to := slices.DeleteFunc(dirsOf(e.node), func(dir string) bool { return strings.HasPrefix(from, dir+"/") })[0]
		e.move(e.node, topic, 0, to)
		for range 50 {
			produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))
			e.sees("the committed records", "1", e.conn.LogEnd(topic, 0))
			time.Sleep(10 * time.Millisecond) // This is the pace of the producer.
		}
		e.sees("whether it has moved", "true", strings.HasPrefix(segmentsOfTopic(e.node, topic.ID)[0], to+"/"))
	})
}

// A proposed member counts for the high watermark, and no other replica outside the ISR does.
func TestHighWatermarkWaitsOnlyForTheFollowerThatJoins(t *testing.T) {
	exactly(t, 5, func(e *exact) {
		e.troubled = true
		e.begin()
		controller := e.Controller(e.T, e.node)
		learners := e.Others(e.voters()...)
		leader, absent, joining := e.Others(controller, learners[0], learners[1])[0], learners[0], learners[1]
		e.node, e.conn = leader, e.dial(leader)
		topic := e.NewTopic(e.T, lab.WithMinISR(1), []int32{leader.ID, joining.ID, absent.ID})
		absent.Stop(e.T)
		joining.Stop(e.T)
		e.fill(topic, 0, 1, 10)
		controller.Host().Delay = 100 * time.Millisecond
		joining.Spawn(e.T)
		for len(leader.Metadata(e.T, topic.Name).Topics[0].Partitions[0].ISR) == 1 {
			e.takes("a record", 0, 4*atOnce, func() { e.conn.MustProduce(topic, 0, bt.BatchOf("v")) })
			time.Sleep(20 * time.Millisecond) // This is the pace of the producer.
		}
		controller.Host().Delay = 0
		e.begin()
	})
}

func TestFollowerWhoseDiskFailsStopsPulling(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(2)
		produce(e.conn, toAll(topic, 2, -1, numbered(0, 10)))
		p.follower.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: folderOf(topic, 0)})
		e.fill(topic, 0, 1, 10)
		time.Sleep(time.Second) // A sweep finds the fault of the other partition.
		e.counted("further records", p.leader, counts{"replication_sent_bytes_total": 0}, func() {
			produce(e.conn, toAll(topic, 2, -1, numbered(2, 10)))
			time.Sleep(2 * time.Second) // A follower that had only paused would pull again.
		})
		for partition := range int32(2) {
			e.takes("DeleteRecords", 0, atOnce, func() { e.conn.Request(bt.DeleteRecordsRequest(topic, partition, 1), 2) })
		}
		e.wantAtRest()
		e.kill(p.follower)
		e.begin()
	})
}

func TestFollowerKeepsATombstoneThatItsLeaderHasNotCompactedPast(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.node.Settings["log.cleaner.enable"] = "false"
		e.begin("log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1000")
		for _, r := range []bt.Record{keyed("a", []byte("v")), keyed("a", nil), keyed("b", nil), keyed("c", nil), keyed("d", nil)} {
			e.conn.MustProduce(topic, 0, bt.NewBatch(r))
			time.Sleep(3 * time.Second) // The segment is rolled and compacted, and a tombstone grows old.
		}
		first := e.recordsAt(e.Nodes[1], topic)[0]
		e.sees("the offset and the key of a follower's first record", "1 a", first.Offset, string(first.Key))
	})
}

// Without the state below the leader's local log start, it would store a retry twice.
func TestReplicaThatBeginsBehindEvictedRecordsKnowsTheirProducers(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.addBucket()
		p := e.beginPair()
		topic := p.newTopic(1, "remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=1000")
		p.leaveBehind(0, 0)
		write := func() int64 { return e.conn.MustProduce(topic, 0, numbered(0, 10).Idempotent(7, 0, 0)) }
		write()
		e.Await("the record is evicted", func() bool {
			time.Sleep(time.Second) // Uploads and retention go on.
			return e.sumOf(p.leader, "tier_evicted_bytes_total", "") > 0
		})
		e.fill(topic, 0, 1, 10)
		e.begin()
		e.awaitInSync()
		p.leader.Stop(e.T)
		e.conn = e.dial(p.follower)
		e.sees("the offset of a retry", "0", write())
		e.begin()
	})
}

// A leader waits with DeleteRecords for the followers that pull.
func TestFollowerWhoseDiskIsFullAsksOnceASecondAndWithdraws(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 3, 10)
		leaveRoom(-1<<20, p.follower)
		e.fill(topic, 0, 3, 10)
		e.sees("whether it is in sync", "0", e.inSyncAt(p.follower, topic.Name))
		answers, _, _ := p.frames(sleeping(10 * time.Second))
		e.between("the answers in ten seconds, beside 20 keepalives", answers-20, 5, 14)
		e.wantAtRest()
		for start := range int64(4) {
			e.takes("DeleteRecords", 0, 4*atOnce, func() { e.conn.Request(bt.DeleteRecordsRequest(topic, 0, start+1), 2) })
			time.Sleep(rand.N(time.Second)) // It may have asked in between.
		}
		p.follower.Disk().SetCapacity(0)
		e.awaitInSync()
	})
}

// Otherwise the successor's acknowledgements would wait for the disk that hangs.
func TestSickLeaderLeavesTheISRWithItsHandover(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		thaw := hang(e.node, ".msg")
		e.sees("the answer", "6/-1", e.awaiting(topic, 60_000)())
		state := e.Nodes[1].AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader > 1 })
		e.sees("the ISR", "[2 3]", state.ISR)
		for _, n := range e.Nodes[1:] {
			e.sees("how often it has shrunk under the successor", "0", e.sumOf(n, "replication_isr_shrinks_total", ""))
		}
		thaw()
		e.awaitInSync()
	})
}

func TestPullForATopicThatIsDeletedIsDropped(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		p.follower.Host().Delay, p.follower.Host().Spared = 200*time.Millisecond, p.leader.Host()
		deleted := send[*kmsg.DeleteTopicsResponse](e.conn, inVersion(5, bt.DeleteTopicsRequest(topic.Name)))
		time.Sleep(10 * time.Millisecond) // Only the follower still knows the topic.
		p.follower.Host().ResetConnections(1)
		deleted()
		time.Sleep(100 * time.Millisecond) // It pulls on a new link.
		p.follower.Host().Delay = 0
	})
}

// The journal's entries of the former replica must not fit the segments of the new one.
func TestReplicaThatReturnsUsesNoSegmentNumberOfTheJournal(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.journaled(3)
		for _, replicas := range [][]int32{{2, 3}, {2, 3, 1}} {
			e.reassign(topic, 0, replicas...)
			e.node.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return slices.Equal(p.Replicas, replicas) && bt.InSync(p) })
			time.Sleep(100 * time.Millisecond) // The replica is dropped.
		}
		e.sees("its segments", "["+ondisk.SegmentName(2)+"]", filesOf(e.node, folderOf(topic, 0)))
	})
}

func filesOf(n *bt.Node, folder string) (names []string) {
	for _, path := range filesIn(n, folder, ".msg") {
		names = append(names, filepath.Base(path))
	}
	return names
}
