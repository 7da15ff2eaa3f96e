//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The guards of the data path have windows of microseconds, which these scripts hold open or pass through many times.

const churnedPartitions = 4

// churn repeats a change of one partition while producers write to every node. Goroutines stall before their locks, so that appends
// and pulls meet each step of the change. No acknowledged record may be lost, and no node may complain.
func churn(t *testing.T, changes int32, change func(e *exact, topic bt.Topic, partition int32)) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().StallOneIn, n.Thresholds.LoopWorkMax = 60, 2500 // A worker appends the later partitions of a request.
			n.Settings["log.dirs"] = n.DataDir + "," + n.DataDir + "-second"
		}
		e.begin("millrace.cache.bytes=0", "millrace.stall.failover.enable=false")
		topic, acknowledged := e.newTopic(churnedPartitions, "min.insync.replicas=1"), map[string]string{}
		kernel.SetCalm(false)
		var producers sync.WaitGroup
		done, sent := false, 0
		for _, n := range slices.Concat(e.Nodes, e.Nodes) {
			producers.Go(func() {
				for conn := e.dial(n); !done; time.Sleep(rand.N(10 * time.Millisecond)) { // This is the pace of the producer.
					sent++
					value := fmt.Sprint(sent)
					for _, p := range produce(conn, toAll(topic, churnedPartitions, bt.Pick[int16](1, -1), bt.BatchOf(value))) {
						if bt.WantOneOf(e.T, "a code", p.ErrorCode, bt.ErrNone, bt.ErrNotLeader, kerr.RequestTimedOut.Code); p.ErrorCode == 0 {
							acknowledged[fmt.Sprint(p.Partition, "/", p.BaseOffset)] = value
						}
					}
				}
			})
		}
		for i := range changes {
			change(e, topic, i%churnedPartitions)
		}
		done = true
		producers.Wait()
		kernel.SetCalm(true)
		e.awaitInSync()
		e.wantAtRest()
		for p := range int32(churnedPartitions) {
			for _, r := range e.dial(e.Node(e.node.AwaitPartition(e.T, topic, p, bt.InSync).Leader)).Records(topic, p, 0) {
				if at := fmt.Sprint(p, "/", r.Offset); acknowledged[at] == string(r.Value) {
					delete(acknowledged, at)
				}
			}
		}
		e.sees("the acknowledged records that are lost", "map[]", acknowledged)
	})
}

func TestLeaderChangesAgainAndAgainUnderLoad(t *testing.T) {
	churn(t, 200, func(e *exact, topic bt.Topic, partition int32) {
		e.reassign(topic, partition, lab.SomeOf(rand.Perm, e.Nodes)...)
		e.conn.Request(kmsg.NewPtrElectLeadersRequest(), 2)
	})
}

func TestReplicasComeAndGoUnderLoad(t *testing.T) {
	churn(t, 200, func(e *exact, topic bt.Topic, partition int32) {
		e.reassign(topic, partition, lab.SomeOf(rand.Perm, e.Nodes)[:2]...)
		time.Sleep(50 * time.Millisecond) // This is the pace of the operator.
	})
}

func TestReplicasMoveBetweenDirectoriesUnderLoad(t *testing.T) {
	churn(t, 150, func(e *exact, topic bt.Topic, partition int32) {
		n := bt.Pick(e.Nodes...)
		e.move(n, topic, partition, bt.Pick(dirsOf(n)...))
		time.Sleep(50 * time.Millisecond) // This is the pace of the operator.
	})
}

func TestTopicIsDeletedOnceItsWriteOrFsyncHasEnded(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		for _, kind := range []disktest.Kind{disktest.KindWrite, disktest.KindSync} {
			topic := e.newTopic(1, map[disktest.Kind]string{disktest.KindWrite: smallSegments, disktest.KindSync: fsyncEach}[kind])
			e.fill(topic, 0, 1, 10)
			release := e.hold(kind, folderOf(topic, 0))
			written := e.awaiting(topic, 5000)
			deleted := send[*kmsg.DeleteTopicsResponse](e.conn, inVersion(5, bt.DeleteTopicsRequest(topic.Name)))
			time.Sleep(100 * time.Millisecond) // The deletion waits.
			e.sees("the segments meanwhile", "1", len(segmentsOf(e.node)))
			release()
			e.takes("the deletion", 0, atOnce, func() { deleted() })
			e.sees("the answer to the append", "0/1", written())
		}
	})
}

// openLate restarts the first node, and sends it a Fetch whose segment opens only when release is called.
func (e *exact) openLate(topic bt.Topic, settings ...string) (release func(), receive func() *kmsg.FetchResponse) {
	e.node.Stop(e.T)
	e.begin(settings...)
	release = e.hold(disktest.KindOpen, folderOf(topic, 0)+ondisk.SegmentName(2))
	receive = send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(16, 0, topic, bt.FetchFrom{Offset: 3}))
	time.Sleep(atOnce) // It waits for the file.
	return release, receive
}

func TestFetchOutlastsTheCompactionOfItsSegment(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.cleaner.enable=false")
		topic := e.newTopic(1, smallSegments, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0")
		for _, key := range strings.Fields("a a a a a b c d e f") {
			e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(key, make([]byte, 300))))
		}
		release, receive := e.openLate(topic, "log.cleaner.enable=true", "log.cleaner.backoff.ms=500")
		e.Await("the log is compacted", func() bool { return e.sumOf(e.node, "engine_cleanings_total", "") > 0 })
		time.Sleep(100 * time.Millisecond) // The old files are removed.
		release()
		part := receive().Topics[0].Partitions[0]
		e.sees("the code and the batches", "0 2", part.ErrorCode, len(e.batchesOf(part)))
	})
}

func TestFetchWhoseTopicIsDeletedMeanwhileReportsNoDamage(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 9, 300)
		release, receive := e.openLate(topic)
		deleted := send[*kmsg.DeleteTopicsResponse](e.conn, inVersion(5, bt.DeleteTopicsRequest(topic.Name)))
		time.Sleep(100 * time.Millisecond) // Its files are removed.
		release()
		deleted()
		bt.WantOneOf(e.T, "the code", receive().Topics[0].Partitions[0].ErrorCode, bt.ErrUnknownTopicOrPartition, bt.ErrUnknownTopicID)
	})
}

func TestFetchThatDeleteRecordsOvertakesSkipsNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 9, 300)
		release, receive := e.openLate(topic)
		e.conn.Request(bt.DeleteRecordsRequest(topic, 0, 7), 2)
		release()
		part := receive().Topics[0].Partitions[0]
		e.sees("the code and the bytes", fmt.Sprint(bt.ErrOffsetOutOfRange, 0), part.ErrorCode, len(part.RecordBatches))
	})
}

// The end of the connection arrives before, while or after a worker plans the poll.
func TestWidePollEndsWithItsConnection(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Host().StallOneIn, e.node.Thresholds.WideRequest = 20, 1
		e.begin()
		topic := e.newTopic(2)
		kernel.SetCalm(false)
		for round := range 200 {
			conn := e.dial(e.node)
			receive := send[*kmsg.FetchResponse](conn, bt.FetchRequest(12, 600_000, topic, fromAll(2, 0)...))
			time.Sleep(rand.N(20 * time.Millisecond)) // The poll may or may not wait by now.
			if round%2 == 0 {
				e.Check(conn.NetConn.(interface{ CloseWrite() error }).CloseWrite())
				e.takes("the answer after a half-close", 0, time.Second, func() { receive() })
			} else {
				e.reset(conn)
			}
		}
		kernel.SetCalm(true)
	})
}

// The coordinator has vouched for the batch, and ends the transaction while the request waits for the cluster state. No marker would
// follow that batch, so it would hold up read_committed for good.
func TestBatchThatItsMarkerOvertakesOpensNoTransaction(t *testing.T) {
	const delay = 45 * time.Millisecond // A request waits for the cluster state for 100 ms at most.
	exactly(t, 3, func(e *exact) {
		e.begin()
		coordinator := e.Controller(e.T, e.node)
		leader := e.Others(coordinator)[0]
		topic := e.NewTopic(e.T, nil, []int32{leader.ID}, []int32{leader.ID})
		x, first := e.dial(coordinator).NewTransactor(topic), model.ShardID{Topic: topic.ID}
		e.sees("an empty transaction, which opens the links", "0 0", x.Add(0, 1), x.End(3, false))
		x.AwaitState("CompleteAbort")
		e.sees("adding the partitions", "0", x.Add(0, 1))
		req := x.ProduceRequest("v", 0)
		req.Topics = slices.Concat(req.Topics, toAll(bt.Topic{Name: "unknown"}, 1, -1, bt.BatchOf("v")).Topics, x.ProduceRequest("v", 1).Topics)
		leader.Host().Delay, leader.Host().Spared = delay, e.run.Clients
		receive := send[*kmsg.ProduceResponse](e.dial(leader), inVersion(10, req))
		for before := len(appendsOf(leader, first)); len(appendsOf(leader, first)) == before; {
			time.Sleep(time.Millisecond) // The coordinator is asked.
		}
		e.sees("the abort", "0", x.End(3, false))
		topics := receive().Topics
		e.sees("the codes of the first batch and of the late one", fmt.Sprint(0, bt.ErrInvalidTxnState),
			topics[0].Partitions[0].ErrorCode, topics[2].Partitions[0].ErrorCode)
		leader.Host().Delay = 0
	})
}

// A new epoch would end the hold on the appends that no successor gets.
func TestLeaderThatStopsAcknowledgesNothingInANewEpoch(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		third := e.Others(p.leader, p.follower)[0]
		topic := e.NewTopic(e.T, lab.WithMinISR(1), []int32{p.leader.ID, p.follower.ID, third.ID})
		e.fill(topic, 0, 1, 10)
		time.AfterFunc(500*time.Millisecond, hang(p.follower, ".msg"))
		produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))
		p.leader.Terminate(e.T)
		time.Sleep(100 * time.Millisecond) // The leader waits for the follower.
		held := send[*kmsg.ProduceResponse](e.conn, toAll(topic, 1, 1, numbered(2, 10)))
		e.conn = e.dial(third)
		e.reassign(topic, 0, p.leader.ID, p.follower.ID)
		e.sees("the code of the held append", fmt.Sprint(bt.ErrNotLeader), held().Topics[0].Partitions[0].ErrorCode)
		p.leader.AwaitExit(e.T)
		e.begin()
	})
}

// Clients keep using a topic that is deleted, or whose log start moves, and may be told no more than that.
func TestRecordsAndTopicsAreDeletedUnderLoad(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().StallOneIn = 60
		}
		e.begin("millrace.cache.bytes=0", "millrace.stall.failover.enable=false")
		topic, done := e.newTopic(1, smallSegments), false
		kernel.SetCalm(false)
		var clients sync.WaitGroup
		client := func(n *bt.Node, step func(c *bt.Conn) int16) {
			clients.Go(func() {
				for c := e.dial(n); !done; time.Sleep(rand.N(10 * time.Millisecond)) { // This is the pace of the client.
					bt.WantOneOf(e.T, "a code", step(c), bt.ErrNone, kerr.OffsetOutOfRange.Code, bt.ErrUnknownTopicOrPartition, bt.ErrNotLeader,
						bt.ErrUnknownTopicID, kerr.RequestTimedOut.Code)
				}
			})
		}
		for _, n := range e.Nodes {
			client(e.node, func(c *bt.Conn) int16 {
				return produce(c, toAll(topic, 1, bt.Pick[int16](1, -1), numbered(0, 300)))[0].ErrorCode
			})
			client(n, func(c *bt.Conn) int16 {
				return c.FetchParts(bt.FetchRequest(16, 5, topic, bt.FetchFrom{Offset: rand.Int64N(10)}))[0].ErrorCode
			})
		}
		for range 60 {
			time.Sleep(100 * time.Millisecond) // Some segments fill.
			start := bt.DeleteRecordsRequest(topic, 0, rand.Int64N(8))
			trimmed := send[*kmsg.DeleteRecordsResponse](e.dial(e.node), inVersion(2, start))
			time.Sleep(rand.N(50 * time.Millisecond)) // The log start may or may not have moved by now.
			e.conn.Request(bt.DeleteTopicsRequest(topic.Name), 5)
			trimmed()
			topic = e.newTopic(1, smallSegments)
		}
		done = true
		clients.Wait()
		kernel.SetCalm(true)
	})
}
