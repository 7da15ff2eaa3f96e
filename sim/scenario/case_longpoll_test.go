//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestPollTooWideToWatchIsRetried(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WatchedSlotsMax = 1
		s.StartAlone()
		topic := n.NewTopic(s.T, 2, nil)
		session := bt.Dial(s.T, n.Addr).NewFetchSession(topic, 2, 12)
		session.Request(0)
		receive := session.Send(5000)
		time.Sleep(time.Second + rand.N(time.Second))
		bt.Dial(s.T, n.Addr).MustProduce(topic, 1, bt.BatchOf("v"))
		began := time.Now()
		if receive(); session.Offsets[1] != 1 || time.Since(began) > 200*time.Millisecond {
			s.T.Errorf("after %v the session is at %v", time.Since(began), session.Offsets)
		}
		s.wantPath("wake: too wide to watch")
		bt.Require(s.T, "how often a shard has woken it", probe.Paths()["wake: by a shard"], 0)
	})
}

func TestPollForManyBatchesGivesUpTheCache(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n, records := s.Nodes[0], hotpath.Defaults().PollBatchesMax+50
		topic, producer, consumer := n.NewTopic(s.T, 1, nil), bt.Dial(s.T, n.Addr), bt.Dial(s.T, n.Addr)
		producer.MustProduce(topic, 0, bt.BatchOf("v"))
		consumer.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: 1 << 20})) // From now on, Produce fills the cache.
		req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 1, BytesMax: 1 << 20})
		req.MinBytes, req.MaxWaitMillis = 100_000, 20_000
		answered := make(chan []kmsg.FetchResponseTopicPartition, 1)
		go func() { answered <- consumer.FetchParts(req) }()
		for range records - 1 {
			producer.MustProduce(topic, 0, bt.BatchOf("v"))
		}
		producer.MustProduce(topic, 0, bt.BatchOf(string(make([]byte, req.MinBytes))))
		began := time.Now()
		batches, err := bt.DecodeBatches((<-answered)[0].RecordBatches)
		if err != nil || len(batches) != records || time.Since(began) > 100*time.Millisecond {
			s.T.Errorf("%d of %d batches after %v (%v)", len(batches), records, time.Since(began), err)
		}
		s.wantPath("wake: a poll gives up the cache")
		bt.Require(s.T, "the bytes from the cache", s.sumOf(n, "cache_hit_bytes_total", ""), 0)
	})
}

// A worker plans a wide Fetch and its loop begins to watch later, so an append in between notifies nobody.
func TestPollSeesAnAppendBeforeItsWatch(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WideRequest, n.Host().StallOneIn = 1, 30
		s.StartAlone()
		topic, producer := n.NewTopic(s.T, 2, nil), bt.Dial(s.T, n.Addr)
		session := bt.Dial(s.T, n.Addr).NewFetchSession(topic, 2, 12)
		session.Request(0)
		for step := range int64(500) {
			receive := session.Send(20_000)
			producer.MustProduce(topic, 1, bt.BatchOf("v"))
			began := time.Now()
			if receive(); session.Offsets[1] != step+1 || time.Since(began) > 5*time.Second {
				s.T.Fatalf("step %d: after %v the session is at %v", step, time.Since(began), session.Offsets)
			}
		}
		s.wantPath("wake: a change before the watch")
	})
}

func (s *simulation) wantPath(name string) {
	if probe.Paths()[name] == 0 {
		s.T.Errorf("the path %q was not taken", name)
	}
}

// The polls of one connection end in any order, and are answered in that of their requests.
func TestPollsOfOneConnectionEndInAnyOrder(t *testing.T) {
	const polls = 4
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, ends := e.newTopic(polls), make([]int64, polls)
		for range 30 {
			conn := e.dial(e.node)
			var receives []func() *kmsg.FetchResponse
			for p := range int32(polls) {
				req := bt.FetchRequest(12, 60_000, topic, bt.FetchFrom{Partition: p, Offset: ends[p]})
				receives = append(receives, send[*kmsg.FetchResponse](conn, req))
			}
			time.Sleep(bt.Pick(atOnce, atOnce, 2*time.Second)) // A poll that waits for long is no slow request.
			e.wantCharged(e.node, "a waiting poll", 0, 0)
			woken := rand.Perm(polls)[:1+rand.IntN(polls)]
			for _, p := range woken {
				e.fill(topic, int32(p), 1, 10)
				ends[p]++
			}
			for p := 0; len(woken) == polls && p < polls; p++ {
				e.takes("a response", 0, 4*atOnce, func() { e.sees("its records", "1", e.numberedIn(receives[p]().Topics[0].Partitions[0], ends[p]-1)) })
			}
			conn.NetConn.Close()
			time.Sleep(atOnce) // The broker sees the end.
			e.counted("records for a closed connection", e.node, counts{"kafka_fetched_records_total": 0}, func() {
				produce(e.conn, toAll(topic, polls, -1, bt.BatchOf("v")))
			})
			for p := range ends {
				ends[p]++
			}
		}
		e.sees("the open connections", "1", e.sumOf(e.node, "net_connections ", ""))
	})
}

// A loop limits the partitions that its polls hold together, and polls that have ended hold none.
func TestWidePollsWaitWhileThereIsRoomForThem(t *testing.T) {
	const partitions, fitting = 512, 512
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.newTopic(partitions)
		req := bt.FetchRequest(12, 500, topic, fromAll(partitions, 0)...)
		var conns []*bt.Conn
		for range fitting {
			conns = append(conns, e.dial(e.node))
			conns[len(conns)-1].Send(req, 12)
		}
		time.Sleep(10 * time.Millisecond) // They begin to wait.
		e.sees("the polls that wait", fmt.Sprint(fitting), e.sumOf(e.node, "kafka_fetches_waited_total", ""))
		e.takes("one wide poll more", 0, atOnce, func() { fetch(e.conn, req) })
		e.takes("a narrow one", 10*time.Millisecond, atOnce, func() { fetch(e.conn, bt.FetchRequest(12, 10, topic, fromAll(1, 0)...)) })
		for _, conn := range conns {
			conn.NetConn.Close()
		}
		time.Sleep(atOnce) // The broker sees the ends.
		e.takes("a wide poll after them", 500*time.Millisecond, atOnce, func() { fetch(e.conn, req) })
	})
}

// A client may know of a topic before the node that it asks.
func TestFetchOfANewTopicWaitsForTheClusterState(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		controller := e.Controller(e.T, e.node)
		late := e.Others(controller)[0]
		late.Host().Delay, late.Host().Spared = 50*time.Millisecond, e.run.Clients
		for _, stays := range []bool{true, false} {
			spec := bt.NewTopicSpec(bt.FreshName("new"), -1, nil)
			spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{late.ID}}}
			created := send[*kmsg.CreateTopicsResponse](e.dial(controller), inVersion(7, bt.CreateTopicsRequest(false, spec)))
			for controller.Metadata(e.T, spec.Topic).Topics[0].ErrorCode != bt.ErrNone { // The other two nodes commit it.
				time.Sleep(atOnce) // On virtual time, the reservation of memory first waits for the late node.
			}
			conn := e.dial(late)
			topic := bt.Topic{Name: spec.Topic}
			receive := send[*kmsg.FetchResponse](conn, bt.FetchRequest(12, 600_000, topic, bt.FetchFrom{}))
			if stays {
				behind := send[*kmsg.ProduceResponse](conn, toAll(topic, 1, -1, numbered(0, 10)))
				e.takes("the Fetch and a Produce behind it", 0, 200*time.Millisecond, func() {
					e.sees("the records and the code", "1 0", e.numberedIn(receive().Topics[0].Partitions[0], 0), behind().Topics[0].Partitions[0].ErrorCode)
				})
			}
			time.Sleep(atOnce) // It waits for the cluster state.
			e.reset(conn)
			created()
			time.Sleep(time.Second) // The node learns of the topic.
		}
		late.Host().Delay = 0
	})
}

// The Produce that ends a poll may come behind it on the same connection.
func TestWidePollLetsLaterRequestsStart(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = 2
		e.begin("millrace.cache.bytes=0")
		for _, partitions := range []int32{1, 3} {
			topic := e.newTopic(3, smallSegments)
			e.fill(topic, 0, 1, 300)
			e.mapSegments(topic, 0)
			req := bt.FetchRequest(12, 60_000, topic, fromAll(partitions, 0)...)
			req.MinBytes = 700
			behind := toAll(topic, 1, -1, numbered(1, 300))
			first, poll := e.conn.Frame(req, 12)
			second, produced := e.conn.Frame(behind, 12)
			e.takes("a Produce behind a poll", 0, atOnce, func() {
				e.conn.SendFrame(append(first, second...))
				e.sees("the records of the poll", "2", e.numberedIn(lab.FetchedPart(e.conn.Receive(req, poll)), 0))
				e.conn.Receive(behind, produced)
			})
			e.weigh()
		}
	})
}

func TestRecordWakesThePollsOfManyEventLoops(t *testing.T) {
	const loops = 140
	exactly(t, 1, func(e *exact) {
		e.begin(fmt.Sprint("millrace.net.loops=", loops))
		topic := e.newTopic(1)
		var polls []func() *kmsg.FetchResponse
		for range loops {
			polls = append(polls, send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 60_000, topic, bt.FetchFrom{})))
		}
		time.Sleep(atOnce) // They begin to wait.
		e.takes("the polls", 0, atOnce, func() {
			e.fill(topic, 0, 1, 10)
			for _, poll := range polls {
				e.sees("the records", "1", e.numberedIn(poll().Topics[0].Partitions[0], 0))
			}
		})
	})
}

// A lease would keep a deleted segment on the disk, and a cached batch in memory, for as long as a client cares to wait.
func TestPollThatWaitsForMoreRecordsHoldsNoneOfThem(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = 2
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(3)
		e.fill(topic, 0, 1, 10)
		e.mapSegments(topic, 0)
		for _, partitions := range []int32{1, 3} {
			req := bt.FetchRequest(12, 60_000, topic, fromAll(partitions, 0)...)
			req.MinBytes = 100_000
			e.dial(e.node).Send(req, 12)
		}
		time.Sleep(atOnce) // They begin to wait.
		e.sees("the polls that wait", "2", e.sumOf(e.node, "kafka_fetches_waited_total", ""))
		e.wantAtRest()
	})
}

func TestEventLoopOpensNoFileForAFetch(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.net.loops=1")
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 6, 300)
		e.node.Stop(e.T)
		e.begin()
		time.AfterFunc(time.Second, e.hold(disktest.KindOpen, ".msg"))
		defer send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 0, topic, bt.FetchFrom{}))()
		time.Sleep(atOnce) // It waits for the file.
		e.takes("another client", 0, atOnce, e.conn.Alive)
	})
}

func TestWideFetchYieldsTheCPUAtEachStage(t *testing.T) {
	const partitions, stages = 1024, 5 // It is parsed, resolved, planned twice and encoded.
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = partitions - 1
		e.begin()
		topic := e.newTopic(1)
		for partitions, yields := range map[int32]int{partitions: stages * partitions / 512, partitions - 1: 0} {
			e.passes(fmt.Sprint(partitions, " partitions"), counts{"loops: a long loop yields": yields}, func() {
				fetch(e.conn, bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...))
			})
		}
	})
}

// No other deadline has set the loop's timer.
func TestOnlyFetchOfALoopEndsWhenItsDiskHangs(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.evict()
		defer e.hold(disktest.KindRead, ".msg")()
		conn := e.dial(e.node)
		conn.Send(bt.FetchRequest(12, 0, topic, bt.FetchFrom{}), 12)
		_, err := conn.ReadFrame(time.Minute)
		e.sees("the end of its connection", bt.ErrClosed.Error(), err)
	})
}

// The disk is only slow when the loop first looks at the request.
func TestLongFetchEndsWhenItsDiskHangsLater(t *testing.T) {
	const partitions = 40
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(partitions)
		produce(e.conn, toAll(topic, partitions, -1, numbered(0, 10)))
		e.evict()
		defer e.hold(disktest.KindRead, folderOf(topic, partitions-1))()
		e.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") {
				time.Sleep(500 * time.Millisecond) // This is the latency of the disk.
			}
		}
		conn := e.dial(e.node)
		conn.Send(bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...), 12)
		e.takes("the Fetch", partitions*500*time.Millisecond, time.Minute, func() {
			_, err := conn.ReadFrame(2 * time.Minute)
			e.sees("the end of its connection", bt.ErrClosed.Error(), err)
		})
		e.node.BeforeDiskOperation = nil
	})
}
