//go:build sim

package scenario

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
)

// Code takes no virtual time, so these scripts show who waits for whom, and the benchmark shows for how long.

const floodRecordBytes = 2000

// pipelines is producers that each keep five requests in flight.
type pipelines struct {
	answers []int
	stopped bool
	running sync.WaitGroup
}

func (s *simulation) pipeline(n *bt.Node, topic bt.Topic, producers int) *pipelines {
	p := &pipelines{answers: make([]int, producers)}
	request := toAll(topic, 1, -1, bt.BatchOf(strings.Repeat("v", floodRecordBytes)))
	for i := range producers {
		conn := bt.Dial(s.T, n.Addr)
		p.running.Go(func() {
			var open []func() *kmsg.ProduceResponse
			for !p.stopped || len(open) > 0 {
				for !p.stopped && len(open) < 5 {
					open = append(open, send[*kmsg.ProduceResponse](conn, request))
				}
				bt.Want(s.T, "the error code", open[0]().Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
				open = open[1:]
				p.answers[i]++
			}
		})
	}
	return p
}

// during returns the answers that each producer gets in some time.
func (p *pipelines) during(span time.Duration) []int {
	before := slices.Clone(p.answers)
	time.Sleep(span)
	for i, answers := range p.answers {
		before[i] = answers - before[i]
	}
	return before
}

func (p *pipelines) stop() {
	p.stopped = true
	p.running.Wait()
}

// slowDisk makes the operations of a kind take some time on the paths that have a text.
func slowDisk(n *bt.Node, kind disktest.Kind, text string, takes time.Duration) {
	before := n.BeforeDiskOperation
	n.BeforeDiskOperation = func(k disktest.Kind, path string) {
		if before != nil {
			before(k, path)
		}
		if k == kind && strings.Contains(path, text) {
			time.Sleep(takes)
		}
	}
}

func TestL17ProducerKeepsItsRateBesideTheTroubleOfOthers(t *testing.T) {
	const span, crowd = 200 * time.Millisecond, 40
	exactly(t, 3, func(e *exact) {
		e.node.Thresholds.RoundBytes, e.node.Thresholds.WindowsFrom = 4*floodRecordBytes, 6*floodRecordBytes
		e.begin()
		near, far := e.Nodes[1], e.Nodes[2]
		topicOn := func(follower *bt.Node, configs ...string) bt.Topic {
			topic := e.NewTopic(e.T, pairs(configs), []int32{e.node.ID, follower.ID})
			e.fill(topic, 0, 1, 10)
			return topic
		}
		healthy, old, hung, distant, synced := topicOn(near), topicOn(near), topicOn(near), topicOn(far), topicOn(near, fsyncEach)
		e.fill(old, 0, 40, 100_000)
		slowDisk(e.node, disktest.KindWrite, folderOf(healthy, 0), 4*time.Millisecond)

		rate := func() float64 {
			p := e.pipeline(e.node, healthy, 1)
			defer p.stop()
			time.Sleep(span) // Its window grows.
			return float64(p.during(span)[0])
		}
		alone := rate()
		beside := func(what string) { e.between("the answers beside "+what, rate(), 0.9*alone, 1.1*alone) }

		deaf := e.dial(e.node)
		for range 20 {
			deaf.Send(bt.FetchRequest(12, 0, old, bt.FetchFrom{BytesMax: 4 << 20}), 12)
		}
		beside("a consumer that does not read")
		e.reset(deaf)

		time.Sleep(span) // The reset connection gives up its leases.
		e.Check(e.node.Disk().Evict(slices.DeleteFunc(segmentsOf(e.node), func(path string) bool {
			return !strings.Contains(path, folderOf(old, 0))
		})[0]))
		release := e.hold(disktest.KindRead, folderOf(old, 0))
		cold := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 0, old, bt.FetchFrom{Offset: 1}))
		beside("a cold read")
		release()
		cold()

		release = e.hold(disktest.KindWrite, folderOf(hung, 0))
		others := e.pipeline(e.node, hung, crowd)
		beside("a write that hangs")
		e.sees("the answers for that partition", "0", slices.Max(others.answers))
		release()
		others.stop()

		far.Host().Delay = 100 * time.Millisecond
		others = e.pipeline(e.node, distant, crowd)
		beside("a slow follower")
		others.stop()
		far.Host().Delay = 0

		slowDisk(e.node, disktest.KindSync, "", 100*time.Millisecond)
		others = e.pipeline(e.node, synced, crowd)
		beside("slow fsyncs")
		others.stop()
		e.node.BeforeDiskOperation = nil
	})
}

func TestL16FloodWaitsInItsSockets(t *testing.T) {
	const producers = 8
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WindowsFrom = 4 * floodRecordBytes
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		var flood *pipelines
		release := e.hold(disktest.KindWrite, folderOf(topic, 0))
		taken := e.increases(e.node, func() {
			flood = e.pipeline(e.node, topic, producers)
			time.Sleep(50 * time.Millisecond) // All that will be read is read.
		}, "millrace_net_frames_total")[0]
		e.between("the requests that are taken in", taken, producers, producers+4)
		release()
		flood.stop()
	})
}

// The thresholds are drawn, and the leader's writes are the bottleneck.
func TestL16NobodyStarvesInAFlood(t *testing.T) {
	const span, partitions = 500 * time.Millisecond, 6
	exactly(t, 3, func(e *exact) {
		e.drawThresholds()
		for _, n := range e.Nodes {
			n.Host().CPUs = 2
		}
		e.begin()
		heavy, light := e.newTopic(partitions), e.newTopic(1)
		slowDisk(e.node, disktest.KindWrite, folderOf(heavy, 0), 40*time.Millisecond)
		flood := e.pipeline(e.node, heavy, 12)

		reader := e.dial(e.node)
		offset := int64(0)
		for round := range 4 {
			var answers []int
			var waiting sync.WaitGroup
			waiting.Go(func() { answers = flood.during(span) })
			e.takes("a light producer and its consumer", 0, 40*time.Millisecond, func() {
				e.fill(light, 0, 1, 10)
				e.numberedIn(reader.Fetch(light, 0, int64(round)), int64(round))
			})
			for end := e.conn.LogEnd(heavy, 0); offset < end; {
				_, next, err := bt.Delivered(reader.Fetch(heavy, 0, offset), offset)
				e.Check(err)
				offset = next
			}
			waiting.Wait()
			e.between("the answers of the slowest producer", float64(slices.Min(answers)), 3, 1000)
		}
		flood.stop()
		e.node.BeforeDiskOperation = nil
	})
}

func TestL18LightTopicPassesAHeavyOneOnTheWayToItsFollower(t *testing.T) {
	const write = 4 * time.Millisecond // too short for another goroutine to take over
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Thresholds.AnswerBytes = 4 * floodRecordBytes
			n.Host().CPUs = 1
		}
		e.begin()
		light := e.newTopic(1)
		e.fill(light, 0, 1, 10)
		var floods []*pipelines
		for range 12 {
			heavy := e.newTopic(1)
			slowDisk(e.Nodes[1], disktest.KindWrite, folderOf(heavy, 0), write)
			floods = append(floods, e.pipeline(e.node, heavy, 2))
		}

		time.Sleep(time.Second) // The follower's sweep finds the heavy topics.
		for range 10 {
			e.takes("a light record", 0, write+atOnce, func() { e.conn.MustProduce(light, 0, bt.BatchOf("v")) })
			time.Sleep(7 * time.Millisecond) // The next one meets another moment of a write.
		}
		for _, flood := range floods {
			flood.stop()
		}
		e.Nodes[1].BeforeDiskOperation = nil
	})
}

// The heavy topic is written so slowly that a round of the bulk lane takes seconds.
func TestL19QuietTopicRejoinsWhileAHeavyOneCatchesUp(t *testing.T) {
	const heavyPartitions, answerBytes = 12, 50_000
	simulate(t, nodes(3), func(s *simulation) {
		for _, n := range s.Nodes {
			n.Thresholds = hotpath.Defaults()
			n.Thresholds.AnswerBytes = answerBytes
			n.Host().CPUs = 1
		}
		s.StartAll()
		leader := s.Nodes[0]
		configs := map[string]string{"min.insync.replicas": "1"}
		quiet := s.NewTopic(s.T, configs, []int32{leader.ID, s.Nodes[2].ID})
		away, heavy := s.newBacklog(heavyPartitions*30*answerBytes, configs, slices.Repeat([]*bt.Node{leader}, heavyPartitions)...)

		var producing sync.WaitGroup
		stopped := false
		producing.Go(func() {
			for conn := bt.Dial(s.T, leader.Addr); !stopped; time.Sleep(50 * time.Millisecond) {
				conn.MustProduce(quiet, 0, bt.BatchOf("v"))
			}
		})
		for p := range int32(heavyPartitions) {
			slowDisk(away, disktest.KindWrite, folderOf(heavy, p), 200*time.Millisecond)
		}
		away.Spawn(s.T)
		s.Await("the quiet topic is in sync", func() bool { return s.inSyncAt(away, quiet.Name) == 1 })
		if caughtUp := s.inSyncAt(away, heavy.Name); caughtUp > 0 {
			s.T.Errorf("the quiet topic has waited for %d heavy partitions", caughtUp)
		}
		away.BeforeDiskOperation = nil
		stopped = true
		producing.Wait()
	})
}

// The loop encodes such a response in several turns.
func TestLargeResponseOfManyPartitionsNeedsNoWorker(t *testing.T) {
	const partitions, records = 8, 4
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.RoundBytes, e.node.Thresholds.LoopReplyMax = 1000, 30_000
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(partitions)
		for p := range int32(partitions) {
			e.fill(topic, p, records, 5000)
			e.conn.Batches(topic, p, 0)
		}
		e.counted("a large response", e.node, counts{"kafka_fetches_blocking_total": 0}, func() {
			e.passes("a large response", counts{"encode: in turns": 1}, func() {
				parts := e.conn.FetchParts(bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...))
				e.sees("the partitions", "8", len(parts))
				for _, part := range parts {
					e.sees("the records", "4", e.numberedIn(part, 0))
				}
			})
		})
	})
}
