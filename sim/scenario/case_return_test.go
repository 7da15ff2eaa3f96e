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
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// A seed asks only that a replica returns to the ISR in the end, and not what that costs or what it knows then.

// leaveBehind stops the follower and writes a backlog to each topic.
func (p pair) leaveBehind(records, bytes int, topics ...bt.Topic) {
	p.troubled = true
	p.follower.Stop(p.T)
	for _, topic := range topics {
		p.fill(topic, 0, records, bytes)
	}
	p.wantAtRest()
}

func TestThrottleHoldsOnlyTheListedReplicasThatAreOutOfSync(t *testing.T) {
	const rate, size = 100_000, 10_000
	exactly(t, 3, func(e *exact) {
		p := e.beginPair(fmt.Sprint("leader.replication.throttled.rate=", rate), fmt.Sprint("follower.replication.throttled.rate=", 2*rate))
		listed := p.newTopic(1, "leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*")
		other := p.newTopic(1)
		e.takes("records for a follower in sync", 0, 50*time.Millisecond, func() { e.fill(listed, 0, 50, size) })
		p.leaveBehind(80, size, listed, other)
		p.follower.Restart(e.T)
		e.takes("the topic that is not listed", 0, time.Second, func() { p.leader.AwaitPartition(e.T, other, 0, bt.InSync) })
		time.Sleep(time.Second) // The first burst is over.
		w := lab.WireClient{T: e.T, Node: p.follower, Topic: listed}
		for range 4 {
			before := w.LogEnd()
			answers, _, _ := p.frames(sleeping(time.Second))
			e.between("the records that are copied in a second", float64(w.LogEnd()-before), 0.7*rate/size, 1.3*rate/size)
			e.between("the frames for them", answers, 1, 40)
			e.takes("a record of the other topic", 0, atOnce, func() { e.fill(other, 0, 1, 10) })
		}
		p.leader.AwaitPartition(e.T, listed, 0, bt.InSync)
		e.takes("records for the follower that is back", 0, 150*time.Millisecond, func() { e.fill(listed, 0, 50, size) })
	})
}

func TestColdBacklogDelaysNoPartitionThatIsInSync(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("millrace.cache.bytes=0")
		backlog, live := p.newTopic(1), p.newTopic(1)
		p.leaveBehind(30, 100_000, backlog)
		e.evict()
		reads := 0
		p.leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.Contains(path, folderOf(backlog, 0)) {
				reads++
				time.Sleep(200 * time.Millisecond) // This is the latency of the disk.
			}
		}
		p.follower.Restart(e.T)
		p.leader.AwaitPartition(e.T, live, 0, bt.InSync)
		for began := reads; e.inSyncAt(p.follower, backlog.Name) == 0 || reads == began; time.Sleep(70 * time.Millisecond) { // This is the pace of the producer.
			e.takes("a record beside the backlog", 0, 2*atOnce, func() { e.fill(live, 0, 1, 10) })
		}
		p.leader.BeforeDiskOperation = nil
	})
}

// A replica that is away would keep a deleted key for good if the others dropped its tombstone.
func TestTombstoneStaysUntilEveryReplicaHasCompactedPastIt(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin("log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1000")
		put := func(keys ...string) {
			for _, key := range keys {
				name, value, has := strings.Cut(key, "=")
				e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(name, map[bool][]byte{true: []byte(value)}[has])))
				time.Sleep(time.Second) // The segment grows old enough to be rolled.
			}
			time.Sleep(5 * time.Second) // Compaction runs, and the tombstone grows old.
		}
		keysAt := func(n *bt.Node) (all []string) {
			for _, r := range e.recordsAt(n, topic) {
				all = append(all, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
			}
			return all
		}
		put("secret=1", "kept=1")
		e.Nodes[2].Stop(e.T)
		put("kept=2", "kept=3", "secret", "last=1", "last=2", "end=1")
		for _, n := range e.Nodes[:2] {
			e.sees("the keys while a replica is away", "[3:kept=3 4:secret= 6:last=2 7:end=1]", keysAt(n))
		}
		e.begin()
		e.awaitInSync()
		e.kill(e.Nodes[2]) // Its recovery reads what it has copied, with the gaps.
		e.begin()
		e.awaitInSync()
		e.sees("whether it has found damage", "false", strings.Contains(e.Nodes[2].Log(), "level=ERROR"))
		put("more=1", "more=2", "end=2")
		for _, n := range e.Nodes {
			e.sees("the keys after its return", "[3:kept=3 6:last=2 7:end=1 9:more=2 10:end=2]", keysAt(n))
		}
		e.sees("how often it has started over", "0", e.sumOf(e.Nodes[2], "replication_resets_total", ""))
	})
}

// A follower that is some milliseconds away never reaches the high watermark of a busy partition, unless that waits for it.
func TestDistantFollowerJoinsTheISROfABusyPartition(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		p.leaveBehind(1, 10, topic)
		p.follower.Host().Delay = 10 * time.Millisecond
		p.follower.Spawn(e.T)
		e.takes("its return", 0, 3*time.Second, func() {
			for ; e.inSyncAt(p.follower, topic.Name) == 0; time.Sleep(2 * time.Millisecond) { // This is the pace of the producer.
				produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))
			}
		})
		p.follower.Host().Delay = 0
		time.Sleep(time.Second) // All nodes learn of the change.
		e.counted("a rest", p.leader, counts{"meta_proposals_total": 0, "meta_commit_index": 0}, sleeping(5*time.Second))
	})
}

// Below min.insync.replicas the high watermark stands still, so only the checkpoint knows it.
func TestLeaderResumesItsHighWatermarkAfterARestart(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.sees("the change", "0", e.conn.AlterTopic(topic.Name, bt.Change("min.insync.replicas", 0, new("2"))))
		x := e.dial(e.Controller(e.T, e.node)).NewTransactor(topic)
		coordinator := x.Conn
		x.Conn = e.conn
		e.sees("a batch of a transaction", "0", x.Produce(12, "v"))
		x.Conn = coordinator
		x.End(5, false)
		x.AwaitState("CompleteAbort")
		p.follower.Stop(e.T)
		produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))
		time.Sleep(time.Minute) // A checkpoint is made.
		e.kill(p.leader)
		p.leader.Restart(e.T)
		var part kmsg.FetchResponseTopicPartition
		e.Await("the leader answers", func() bool {
			part = e.dial(p.leader).FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{}))[0]
			return part.ErrorCode == 0
		})
		e.sees("the high watermark, the last stable offset and the aborts", "2 2 1", part.HighWatermark, part.LastStableOffset, len(part.AbortedTransactions))
		e.begin()
	})
}

func TestUncleanElectionLowersTheHighWatermarkOfTheFormerLeader(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1, "unclean.leader.election.enable=true")
		e.fill(topic, 0, 2, 10)
		p.leaveBehind(3, 10, topic)
		heal := isolate(p.leader, e.Others(p.leader)...)
		p.follower.Restart(e.T)
		p.follower.AwaitPartition(e.T, topic, 0, func(s bt.Partition) bool { return s.Leader == p.follower.ID })
		heal()
		e.awaitInSync()
		e.complains("replica truncates")
		part := e.conn.Fetch(topic, 0, 0)
		e.sees("its high watermark and its records", "2 2", part.HighWatermark, e.numberedIn(part, 0))
		time.Sleep(time.Second) // Its pull waits for records.
		e.dial(p.follower).MustProduce(topic, 0, numbered(2, 10))
		e.sees("its next records", "1", e.numberedIn(e.conn.FetchParts(bt.FetchRequest(12, 1000, topic, bt.FetchFrom{Offset: 2}))[0], 2))
	})
}

func TestHighWatermarkWaitsBrieflyForAFollowerThatHangsWhileItJoins(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic, longest := p.newTopic(1), time.Duration(0)
		e.fill(topic, 0, 1, 10)
		for hangsAt := 1; hangsAt <= 3; hangsAt++ {
			p.leaveBehind(1, 10, topic)
			released, writes := make(chan struct{}), 0
			p.follower.BeforeDiskOperation = func(k disktest.Kind, path string) {
				if k == disktest.KindWrite && strings.Contains(path, folderOf(topic, 0)) {
					if writes++; writes == hangsAt {
						<-released
					}
				}
			}
			p.follower.Host().Delay = 10 * time.Millisecond
			p.follower.Spawn(e.T)
			still, high, moved := time.Duration(0), int64(0), time.Now()
			for left := 300; left > 0; time.Sleep(5 * time.Millisecond) { // This is the pace of the producer.
				produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))
				if now := e.conn.LogEnd(topic, 0); now > high {
					high, moved = now, time.Now()
				}
				if still = max(still, time.Since(moved)); writes >= hangsAt {
					left--
				}
			}
			if e.inSyncAt(p.follower, topic.Name) == 0 {
				longest = max(longest, still)
			}
			close(released)
			p.follower.Host().Delay = 0
			e.awaitInSync()
			time.Sleep(5 * time.Second) // The high watermark may wait for it again.
		}
		e.between("the seconds for which it stood still", longest.Seconds(), 0.4, 1)
	})
}

func TestFollowerBehindTheLogStartBeginsInsideABatch(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		write := func(first int32) int64 {
			values := []string{fmt.Sprint(first), fmt.Sprint(first + 1), fmt.Sprint(first + 2)}
			return e.conn.MustProduce(topic, 0, bt.BatchOf(values...).Idempotent(7, 0, first))
		}
		write(0)
		p.leaveBehind(0, 0)
		write(3)
		write(6)
		e.conn.Request(bt.DeleteRecordsRequest(topic, 0, 4), 2)
		for range 2 {
			p.follower.Restart(e.T)
			e.awaitInSync()
			time.Sleep(2 * watermarkDelay) // It learns the high watermark.
			part := e.dial(p.follower).Fetch(topic, 0, 4)
			e.sees("its log start, its records and the code below them", fmt.Sprint(4, 5, bt.ErrNotLeader),
				part.LogStartOffset, e.numberedIn(part, 4), e.dial(p.follower).Fetch(topic, 0, 3).ErrorCode)
			e.wantAtRest()
			e.kill(p.follower)
		}
		e.sees("how often it has started over", "1", strings.Count(p.follower.Log(), "replica starts over"))
		e.begin()
		e.awaitInSync()
		p.leader.Stop(e.T)
		e.conn = e.dial(p.follower)
		e.sees("the offsets of a retry and of a new batch at the former follower", "6 9", write(6), write(9))
		e.begin()
	})
}

func TestFollowerWhoseWriteFailsSaysSoAndTriesAgain(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 1, 10)
		p.follower.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: folderOf(topic, 0), Err: syscall.ENOSPC})
		e.takes("a record", 100*time.Millisecond, time.Second, func() { e.fill(topic, 0, 1, 10) })
		e.troubled = true
		e.complains("replica cannot follow its leader")
		time.Sleep(2 * watermarkDelay) // It learns the high watermark.
		e.sees("its records", "2", e.numberedIn(e.dial(p.follower).Fetch(topic, 0, 0), 0))
	})
}

// A follower verifies what it receives, since the leader sends its files unread.
func TestFollowerTakesNoDamagedRecordFromItsLeader(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		late := e.Nodes[2]
		for _, where := range []int64{inRecords, inHeader} {
			topic := e.newTopic(1)
			late.Stop(e.T)
			e.fill(topic, 0, 5, 100)
			time.Sleep(time.Minute) // A checkpoint makes the records old.
			a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[2]
			e.flipBitAt(e.node, a.path, a.From+where)
			e.begin()
			e.takes("its return", 0, 15*time.Second, e.awaitInSync)
			time.Sleep(2 * watermarkDelay) // It learns the high watermark.
			e.sees("its records, and its own damage", "5 0", e.numberedIn(e.dial(late).Fetch(topic, 0, 0), 0), e.sumOf(late, "damage_found_total", ""))
			e.wantAtRest()
		}
		e.sees("the damage that the leader has repaired", "2", strings.Count(e.node.Log(), "damaged records are mended"))
	})
}

func TestLeaderThatCannotReadForAMomentAnswersThePullLater(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("millrace.cache.bytes=0")
		for _, kind := range []disktest.Kind{disktest.KindOpen, disktest.KindMap} {
			topic := p.newTopic(1, smallSegments)
			p.leaveBehind(9, 300, topic)
			time.Sleep(time.Minute) // A checkpoint spares the next start from opening the older segments.
			e.kill(p.leader)
			p.leader.Restart(e.T)
			p.leader.Disk().Inject(disktest.Fault{Kind: kind, Path: folderOf(topic, 0) + ondisk.SegmentName(1), Times: 2, Err: syscall.ENOMEM})
			p.follower.Spawn(e.T)
			e.takes("the return of the follower", 500*time.Millisecond, 3*time.Second, e.awaitInSync)
			e.begin()
			e.sees("its records, and the indexes that the leader has rebuilt", "3 0",
				e.numberedIn(e.dial(p.follower).Fetch(topic, 0, 0), 0), e.sumOf(p.leader, "engine_index_rebuilds_total", ""))
		}
	})
}

// Compaction leaves gaps between appends, which the copy fills.
func TestCopyOfACompactedLogIsWholeWithoutACheckpoint(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("log.cleaner.backoff.ms=500")
		topic := p.newTopic(1, "cleanup.policy=compact", "segment.ms=2000", "min.cleanable.dirty.ratio=0")
		put := func(keys ...string) {
			for _, key := range keys {
				e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(key, []byte("v"))))
			}
		}
		put("a", "b")
		p.leaveBehind(0, 0)
		put("b", "b", "c", "d", "d", "d", "e", "b")
		time.Sleep(3 * time.Second) // The segment grows old enough to be rolled.
		put("f")
		time.Sleep(3 * time.Second) // It is compacted.
		p.follower.Settings["log.cleaner.enable"] = "false"
		for range 2 {
			e.begin()
			e.awaitInSync()
			time.Sleep(2 * watermarkDelay) // It learns the high watermark.
			var offsets []int64
			for _, r := range e.recordsAt(p.follower, topic) {
				offsets = append(offsets, r.Offset)
			}
			e.sees("its offsets", "[0 1 4 7 8 9 10]", offsets)
			e.kill(p.follower)
		}
		e.begin()
		log := p.follower.Log()
		e.sees("its errors, and the logs that it has cut", "0 0", strings.Count(log, "level=ERROR"), strings.Count(log, "cut=true"))
	})
}

// The controller is slow, so the follower may be in the ISR, and be elected, before its leader hears of that.
func TestHighWatermarkWaitsForAProposedMemberOfTheISR(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair("replica.lag.time.max.ms=2000")
		topic, controller := p.newTopic(1), e.Others(p.leader, p.follower)[0]
		thaw := hang(p.follower, folderOf(topic, 0))
		e.fill(topic, 0, 1, 10)
		controller.Host().Delay = 100 * time.Millisecond
		thaw()
		time.Sleep(atOnce) // It has the record, and is proposed.
		time.AfterFunc(50*time.Millisecond, hang(p.follower, folderOf(topic, 0)))
		e.takes("the next record", 50*time.Millisecond, atOnce, func() { e.conn.MustProduce(topic, 0, numbered(1, 10)) })
		controller.Host().Delay = 0
	})
}

func TestHighWatermarkGoesOnWhenAFollowerLosesItsLinkWhileItJoins(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		p.leaveBehind(1, 10, topic)
		p.follower.Host().Delay = 10 * time.Millisecond
		p.follower.Spawn(e.T)
		for produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))[0].BaseOffset < e.conn.LogEnd(topic, 0) {
			time.Sleep(time.Millisecond) // This is the pace of the producer, until the high watermark waits for the follower.
		}
		heal := isolate(p.leader, p.follower)
		p.leader.Host().ResetConnections(1)
		e.takes("the next record", 0, 50*time.Millisecond, func() { e.dial(p.leader).MustProduce(topic, 0, bt.BatchOf("v")) })
		heal()
		p.follower.Host().Delay = 0
		e.awaitInSync()
	})
}

func TestFollowerListsThePlaceholdersThatItCopies(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("millrace.cache.bytes=0")
		topic := p.newTopic(1)
		p.leaveBehind(4, 100, topic)
		time.Sleep(time.Minute) // A checkpoint makes the records old.
		a := appendsOf(p.leader, model.ShardID{Topic: topic.ID})[1]
		e.flipBitAt(p.leader, a.path, a.From+inRecords)
		e.begin()
		for len(appendsOf(p.follower, model.ShardID{Topic: topic.ID})) < 3 {
			time.Sleep(10 * time.Millisecond) // The leader gives the record up.
		}
		e.sees("its damage", "1", e.sumOf(p.follower, "damage_ranges", ""))
	})
}
