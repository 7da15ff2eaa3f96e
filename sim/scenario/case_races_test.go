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

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The guards of the data path have windows of microseconds, which these scripts hold open or pass through many times.

// Goroutines stall before their locks, so appends, pulls and reads meet each step of a change of the leader.
func TestLeaderChangesAgainAndAgainUnderLoad(t *testing.T) {
	const partitions, changes = 4, 100
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().StallOneIn, n.Thresholds.LoopWorkMax = 300, 2500 // A worker appends the later partitions of a request.
		}
		e.begin("millrace.cache.bytes=0", "millrace.stall.failover.enable=false")
		topic, acknowledged := e.newTopic(partitions), map[string]string{}
		kernel.SetCalm(false)
		var producers sync.WaitGroup
		done, sent := false, 0
		for _, n := range slices.Concat(e.Nodes, e.Nodes) {
			producers.Go(func() {
				for conn := e.dial(n); !done; time.Sleep(rand.N(40 * time.Millisecond)) { // This is the pace of the producer.
					sent++
					value := fmt.Sprint(sent)
					for _, p := range produce(conn, toAll(topic, partitions, bt.Pick[int16](1, -1), bt.BatchOf(value))) {
						if bt.WantOneOf(e.T, "a code", p.ErrorCode, bt.ErrNone, bt.ErrNotLeader); p.ErrorCode == 0 {
							acknowledged[fmt.Sprint(p.Partition, "/", p.BaseOffset)] = value
						}
					}
				}
			})
		}
		for change := range int32(changes) {
			e.reassign(topic, change%partitions, lab.SomeOf(rand.Perm, e.Nodes)...)
			e.conn.Request(kmsg.NewPtrElectLeadersRequest(), 2)
		}
		done = true
		producers.Wait()
		kernel.SetCalm(true)
		e.awaitInSync()
		for p := range int32(partitions) {
			for _, r := range e.dial(e.Node(e.node.AwaitPartition(e.T, topic, p, bt.InSync).Leader)).Records(topic, p, 0) {
				if at := fmt.Sprint(p, "/", r.Offset); acknowledged[at] == string(r.Value) {
					delete(acknowledged, at)
				}
			}
		}
		e.sees("the acknowledged records that are lost", "map[]", acknowledged)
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
		for _, key := range strings.Fields("a a a a b c d e f g") {
			e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(key, make([]byte, 300))))
		}
		release, receive := e.openLate(topic, "log.cleaner.enable=true", "log.cleaner.backoff.ms=500")
		e.Await("the log is compacted", func() bool { return e.sumOf(e.node, "engine_cleanings_total", "") > 0 })
		time.Sleep(100 * time.Millisecond) // The old files are removed.
		release()
		part := receive().Topics[0].Partitions[0]
		e.sees("the code and the batches", "0 3", part.ErrorCode, len(e.batchesOf(part)))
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
				e.node.Host().ResetConnections(1)
			}
		}
		kernel.SetCalm(true)
		e.takes("a stop", 0, time.Second, func() { e.wantAtRest(); e.node.Stop(e.T) })
		e.begin()
	})
}
