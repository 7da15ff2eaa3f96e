//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The seeds' clients stay far below every budget, so they cannot tell whether a request is charged for what it holds.

func (s *simulation) wantCharged(n *bt.Node, what string, least, most float64) {
	s.T.Helper()
	if got := n.Metric(s.T, "millrace_net_inflight_bytes"); got < least || got > most {
		s.T.Errorf("%s is charged %v bytes, want %v to %v", what, got, least, most)
	}
}

func TestWideFetchIsChargedForItsPartitions(t *testing.T) {
	const partitions = 800
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WideRequest = partitions / 2
		s.StartAlone()
		w, from := lab.WireClient{T: s.T, Node: n, Topic: n.NewTopic(s.T, partitions, nil)}, make([]bt.FetchFrom, partitions)
		for p := range from {
			from[p].Partition = int32(p)
		}
		w.Commit()
		released := make(chan struct{})
		s.Check(n.Disk().Evict(segmentsOf(n)[0]))
		n.Disk().Inject(disktest.Fault{Kind: disktest.KindRead, Path: ".msg", Until: released})
		receive := w.Begin(bt.FetchRequest(bt.Pick[int16](4, 12, 16), 1000, w.Topic, from...))
		time.Sleep(100 * time.Millisecond) // It waits for the disk now.
		s.wantCharged(n, "a Fetch that is being planned", 200*partitions, 2000*partitions)
		close(released)
		receive()
		time.Sleep(time.Second) // The response is released after it was sent.
		s.wantCharged(n, "an answered Fetch", 0, 0)
	})
}

func TestProduceThatAwaitsFollowersIsChargedForItsPartitionsOnly(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		w := lab.WireClient{T: s.T, Node: leader, Topic: s.NewPartition(leader).Topic}
		thaw := hang(s.Nodes[1], ".msg")
		receive := w.Begin(w.ProduceRequest(-1, bt.BatchOf(strings.Repeat("v", 900_000))))
		time.Sleep(500 * time.Millisecond) // The leader has written the record now.
		s.wantCharged(leader, "a Produce that awaits a follower", 100, 10_000)
		thaw()
		bt.RequireCode(s.T, "the Produce that awaited a follower", lab.ProducedPart(receive()).ErrorCode, bt.ErrNone)
	})
}

func TestColdFetchReadsLittleBeyondItsLimit(t *testing.T) {
	const partitions, recordBytes = 64, 30_000
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, conn, from := n.NewTopic(s.T, partitions, nil), bt.Dial(s.T, n.Addr), make([]bt.FetchFrom, partitions)
		for p := range from {
			from[p].Partition = int32(p)
			conn.MustProduce(topic, int32(p), bt.BatchOf(strings.Repeat("v", recordBytes)))
		}
		for _, path := range segmentsOf(n) {
			s.Check(n.Disk().Evict(path))
		}
		read := map[string]bool{}
		n.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") {
				read[path] = true
			}
		}
		req := bt.FetchRequest(12, 0, topic, from...)
		req.MaxBytes = 4 * recordBytes
		if got := len(conn.FetchParts(req)[2].RecordBatches); got < recordBytes || len(read) < 3 || len(read) > 8 {
			s.T.Errorf("a Fetch for four records has read %d segments, and has %d bytes of the third", len(read), got)
		}
	})
}

func TestReadersThatKeepUpAreServedFromTheCache(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader)
		w := lab.WireClient{T: s.T, Node: leader, Topic: p.Topic}
		p.Values(leader) // From now on the leader caches for consumers too.
		missed := s.sumOf(leader, "cache_miss_bytes_total", "")
		for offset := int64(1); offset < 10; offset++ {
			w.Commit()
			bt.RequireCode(s.T, "a Fetch of the latest record", lab.FetchedPart(w.Begin(w.LongPoll(offset, ""))()).ErrorCode, bt.ErrNone)
		}
		bt.Require(s.T, "whether there were cache misses at first", missed > 0, true)
		bt.Require(s.T, "the bytes missed since", s.sumOf(leader, "cache_miss_bytes_total", "")-missed, 0)
	})
}

func TestWideFetchesWaitForMemory(t *testing.T) {
	const partitions = 1000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = 100
		e.begin(smallBudget...)
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.evict()
		release := e.hold(disktest.KindRead, ".msg")
		var receives []func() *kmsg.FetchResponse
		for range 5 {
			receives = append(receives, send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...)))
		}
		time.Sleep(atOnce) // The first waits for the disk.
		e.between("the fetches that have begun", e.sumOf(e.node, "kafka_fetches_blocking_total", ""), 1, 3)
		release()
		for _, receive := range receives {
			e.sees("the answers", "1000", len(receive().Topics[0].Partitions))
		}
	})
}

func TestProduceIsChargedForItsRecordsUntilTheyAreWritten(t *testing.T) {
	const bytes = 900_000
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		release := e.hold(disktest.KindWrite, folderOf(topic, 0))
		defer send[*kmsg.ProduceResponse](e.conn, toAll(topic, 1, -1, numbered(0, bytes)))()
		time.Sleep(300 * time.Millisecond) // The request is reviewed.
		e.wantCharged(e.node, "a Produce that waits for the disk", bytes, 2*bytes)
		release()
	})
}

func TestResponseShrinksToWhatIsLeftOfTheBudget(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.NearEndBytes = 0
		e.begin(append(smallBudget, "socket.request.max.bytes=65536", "message.max.bytes=60000")...)
		topic, cold := e.newTopic(1), e.newTopic(1)
		e.fill(topic, 0, 200, 10_000)
		e.fill(cold, 0, 1, 10)
		e.evict()
		e.conn.Batches(topic, 0, 0) // The connection earns the credit for large responses.
		e.conn.Fetch(topic, 0, 0)
		defer hang(e.node, folderOf(cold, 0))()
		sizes := []int{len(e.conn.Fetch(topic, 0, 0).RecordBatches) / 10_000}
		for range 4 {
			e.dial(e.node).Send(bt.FetchRequest(12, 0, cold, bt.FetchFrom{}), 12)
			time.Sleep(atOnce) // It is charged for its response, and waits for the disk.
			sizes = append(sizes, len(e.conn.Fetch(topic, 0, 0).RecordBatches)/10_000)
		}
		e.sees("the records of a response beside ever more of those", "[104 26 26 26 6]", sizes)
	})
}

func TestProducersAreServedWhileFetchesWaitForTheDisk(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin(smallBudget...)
		topic, cold := e.newTopic(1), e.newTopic(1)
		e.fill(cold, 0, 1, 10)
		e.evict()
		defer hang(e.node, folderOf(cold, 0))()
		for range 7 {
			e.dial(e.node).Send(bt.FetchRequest(12, 0, cold, bt.FetchFrom{}), 12)
			time.Sleep(atOnce)
		}
		began := time.Now()
		e.fill(topic, 0, 10, 300_000)
		e.between("the seconds that ten Produce requests took", time.Since(began).Seconds(), 0, 0.1)
	})
}

func TestWideProduceIsChargedForItsPartitions(t *testing.T) {
	const partitions = 1000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = partitions / 2
		e.begin()
		topic := e.newTopic(1)
		release := e.hold(disktest.KindWrite, folderOf(topic, 0))
		defer send[*kmsg.ProduceResponse](e.conn, toAll(topic, partitions, -1, numbered(0, 10)))()
		time.Sleep(atOnce) // Its first partition waits for the disk, and the others do not exist.
		e.wantCharged(e.node, "a wide Produce", 250*partitions, 400*partitions)
		release()
	})
}

func TestN148HungDirectoryDoesNotKeepTheBudgetOfRequests(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		sickDir := n.DataDir + "-b"
		s.Set("log.dirs", n.DataDir+","+sickDir)
		for _, setting := range smallBudget {
			name, value, _ := strings.Cut(setting, "=")
			s.Set(name, value)
		}
		s.StartAlone()
		healthy := lab.WireClient{T: s.T, Node: n, Topic: lab.CreateTopicIn(s.T, n.Broker, n.DataDir, "healthy", nil)}
		sick := lab.WireClient{T: s.T, Node: n, Topic: lab.CreateTopicIn(s.T, n.Broker, sickDir, "sick", nil)}
		healthy.Commit()
		sick.Commit()

		thaw := hang(n, sickDir)
		for range 100 {
			req := sick.ProduceRequest(1, bt.BatchOf(strings.Repeat("v", 30_000)))
			req.TimeoutMillis = 60_000
			sick.Begin(req)
		}
		time.Sleep(time.Second)
		began := time.Now()
		healthy.Commit()
		bt.Require(s.T, "whether the healthy directory waits only for the verdict", time.Since(began) < lab.PauseMax, true)

		thaw()
		s.Await("the directory takes writes again", func() bool { return sick.Produce(1, lab.OneRecord()).ErrorCode == bt.ErrNone })
	})
}

func TestL21BatchIsDecompressedWhileFetchesWaitForTheDisk(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin(smallBudget...)
		topic, cold := e.newTopic(1), e.newTopic(1)
		e.fill(cold, 0, 1, 10)
		e.evict()
		defer hang(e.node, folderOf(cold, 0))()
		for range 7 {
			e.dial(e.node).Send(bt.FetchRequest(12, 0, cold, bt.FetchFrom{}), 12)
			time.Sleep(atOnce)
		}
		began := time.Now()
		for offset := range int64(10) {
			e.conn.MustProduce(topic, 0, numbered(offset, 900_000).Compressed(bt.Zstd))
		}
		e.between("the seconds that ten Produce requests took", time.Since(began).Seconds(), 0, 0.1)
	})
}

func TestL22SlowConsumersLeaveRoomForOtherResponses(t *testing.T) {
	const partitions = 2000
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.NearEndBytes = 1 << 30
		e.begin("socket.request.max.bytes=1048576", "millrace.produce.decoded.bytes.max=1048576", "queued.max.request.bytes=8388608")
		wide, topic := e.newTopic(partitions), e.newTopic(1)
		e.fill(topic, 0, 80, 100_000)
		for range 6 {
			c := e.dial(e.node)
			defer e.reset(c)
			for range 5 { // The connection earns the credit for large responses.
				c.Fetch(topic, 0, 0)
			}
			c.Send(bt.FetchRequest(12, 0, topic, bt.FetchFrom{}), 12)
			time.Sleep(atOnce)
		}
		e.between("the unsent bytes", e.node.Metric(e.T, "millrace_net_outbound_bytes"), 4<<20, 7<<20)
		described := e.conn.Request(bt.MetadataRequest(wide.Name), 9).(*kmsg.MetadataResponse)
		e.sees("the partitions in Metadata", "2000", len(described.Topics[0].Partitions))
	})
}
