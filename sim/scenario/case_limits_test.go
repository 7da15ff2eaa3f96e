//go:build sim

package scenario

import (
	crand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const retentionChecks = "log.retention.check.interval.ms"

// limitedLog is a partition on three nodes with a retention.bytes, whose records shrink to a known size.
type limitedLog struct {
	lab.Partition
	limit       int
	recordBytes int
	randomBytes int // of each record; the others are zeros
}

// drawLimitedLog draws the leader, and the size and ratio of the records.
func (s *simulation) drawLimitedLog(limit int) limitedLog {
	l := limitedLog{limit: limit, recordBytes: bt.Pick(30_000, 100_000, 200_000)}
	l.randomBytes = l.recordBytes * bt.Pick(5, 20, 60, 100) / 100
	l.Partition = s.NewPartition(bt.Pick(s.Nodes...), "retention.bytes", fmt.Sprint(limit))
	s.T.Logf("%s: a limit of %d, and records of %d bytes that shrink to %d", l.Topic.Name, limit, l.recordBytes, l.randomBytes)
	return l
}

func partlyRandom(bytes, random int) []byte {
	value := make([]byte, bytes)
	_, _ = crand.Read(value[:random]) // It never fails.
	return value
}

func (l limitedLog) add() {
	l.T.Helper()
	l.Check(l.Produce(l.CurrentLeader(), -1, string(partlyRandom(l.recordBytes, l.randomBytes))))
}

// bounds returns the log start and the log end at the leader.
func (l limitedLog) bounds() (start, end int64) {
	conn := bt.Dial(l.T, l.CurrentLeader().Addr)
	defer conn.NetConn.Close()
	return conn.LogStart(l.Topic, 0), conn.LogEnd(l.Topic, 0)
}

// handTo makes a replica the leader, without a restart.
func (l limitedLog) handTo(n *bt.Node) {
	others := l.Others(n)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: l.Topic.Name,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{n.ID, others[0].ID, others[1].ID}}}}}
	n.Request(l.T, req, 1)
	l.Await("the node leads", func() bool {
		n.Request(l.T, kmsg.NewPtrElectLeadersRequest(), 2)
		return l.CurrentLeader() == n
	})
	time.Sleep(time.Second)
}

// starveCompression lets no compression of a node succeed.
func starveCompression(n *bt.Node) (end func()) {
	return n.Disk().Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ondisk.UnfinishedSuffix, Times: -1, Err: syscall.EMFILE})
}

func TestDiskWithRoomKeepsTheLimitInFinalSizes(t *testing.T) {
	const interval, rounds = time.Minute, 5
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(time.Hour)
		s.Set(retentionChecks, fmt.Sprint(interval.Milliseconds()))
		for _, n := range s.Nodes {
			n.Host().DriftPPM = 0
		}
		began := time.Now()
		s.StartAll()
		l := s.drawLimitedLog(1<<20 + rand.IntN(2<<20))
		starved := bt.Pick(s.Nodes...)
		feed := starveCompression(starved)

		// The nodes have started within seconds, so their checks fall into the first ten of each interval.
		until := func(round int, into time.Duration) {
			time.Sleep(time.Until(began.Add(time.Duration(round)*interval + into)))
		}
		for round := range rounds {
			until(round, 15*time.Second)
			before, _ := l.bounds()
			for range (2*l.limit + rand.IntN(3*l.limit)) / l.recordBytes {
				l.add()
			}
			l.handTo(bt.Pick(starved, bt.Pick(s.Nodes...)))
			if round == 1 {
				l.handTo(starved)
			}

			until(round, interval-2*time.Second)
			start, _ := l.bounds()
			bt.Want(s.T, "the log start before the next check", start, before)

			until(round+1, 12*time.Second)
			finalBytesMax := int64(l.randomBytes + l.recordBytes/50)
			if start, end := l.bounds(); start > 0 && (end-start)*finalBytesMax < int64(l.limit) {
				s.T.Fatalf("check %d has left the offsets %d to %d, which take less than the limit", round, start, end)
			}
		}

		feed()
		time.Sleep(3 * interval)
		if start, end := l.bounds(); (end-start)*int64(l.randomBytes) > int64(l.limit)+3<<20 {
			s.T.Errorf("the offsets %d to %d stay, which take far more than the limit", start, end)
		}
	})
}

func TestLimitsThatAddUpToHalfOfEachDiskFillNone(t *testing.T) {
	const room = 48 << 20
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		logs := make([]limitedLog, 1+rand.IntN(4))
		for i := range logs {
			logs[i] = s.drawLimitedLog(room / 2 / len(logs))
		}
		flooded := logs[:1+rand.IntN(len(logs))]
		flooded[0].randomBytes = bt.Pick(flooded[0].recordBytes*6/10, flooded[0].recordBytes)
		leaveRoom(room, s.Nodes...)

		// The flood takes seconds to fill a disk. A follower needs some of that time to compress, before it can delete.
		pause := bt.Pick(10*time.Millisecond, 30*time.Millisecond)
		for stored := 0; stored < room*3/2; time.Sleep(pause) {
			l := bt.Pick(flooded[0], bt.Pick(flooded...))
			l.add()
			stored += l.randomBytes
		}
		for _, n := range s.Nodes {
			bt.Want(s.T, "whether a disk was full", strings.Contains(n.Log(), "disk is full"), false)
		}
		for _, l := range logs {
			if start, end := l.bounds(); start > 0 && (end-start)*int64(l.recordBytes+500) < int64(l.limit) {
				s.T.Errorf("%s keeps the offsets %d to %d, which take less than the limit even now", l.Topic.Name, start, end)
			}
		}
	})
}

func TestSmallFollowerAppliesTheLimitAndRefersToItsLeader(t *testing.T) {
	const room, limit, recordBytes = 16 << 20, 2 << 20, 200_000
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.Set(retentionChecks, "3600000")
		s.startInRacks()
		leader, small := s.Nodes[0], s.Nodes[1]
		l := limitedLog{Partition: s.NewPartition(leader, "retention.bytes", fmt.Sprint(limit)),
			limit: limit, recordBytes: recordBytes, randomBytes: recordBytes}
		leaveRoom(room, small)
		for range 2 * room / recordBytes {
			l.add()
			time.Sleep(100 * time.Millisecond)
		}

		start, end := l.bounds()
		bt.Want(s.T, "the leader's log start", start, 0)
		bt.Want(s.T, "whether the small disk was full", strings.Contains(small.Log(), "disk is full"), false)
		bt.Want(s.T, "whether the follower has the limit", (end-s.localStartOn(small, l.Topic))*(recordBytes+500) >= limit, true)

		req := bt.FetchRequest(12, 500, l.Topic, bt.FetchFrom{Offset: 0})
		req.Rack = small.Settings["broker.rack"]
		got := lab.OutcomeOf(lab.FetchedPart(small.Request(s.T, req, 12)))
		lab.RequireOutcome(s.T, "an offset that only the follower has deleted", got, lab.FetchOutcome{PreferredReplica: leader.ID})
	})
}

func TestSmallFollowerThatCannotCompressKeepsWhatFitsTheLimit(t *testing.T) {
	const room, limit, recordBytes = 16 << 20, 2 << 20, 200_000
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.StartAll()
		leader, small := s.Nodes[0], s.Nodes[1]
		l := limitedLog{Partition: s.NewPartition(leader, "retention.bytes", fmt.Sprint(limit)),
			limit: limit, recordBytes: recordBytes, randomBytes: recordBytes / 20}
		defer starveCompression(small)()
		leaveRoom(room, small)
		for range room * 3 / 4 / recordBytes {
			l.add()
			time.Sleep(100 * time.Millisecond)
		}

		time.Sleep(10 * time.Second)
		bt.Want(s.T, "the follower's log start", s.localStartOn(small, l.Topic), 0)
	})
}

func TestEarlyRollGivesRetentionNoKeyThatCompactionWouldKeep(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin(retentionChecks+"=1000", compressAfter+"=1000")
		topic := e.newTopic(1, "cleanup.policy=compact,delete", "retention.bytes=200000")
		e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("rare", make([]byte, 100_000))))
		time.Sleep(10 * time.Second)
		e.sees("the segments after the early roll", "2", len(segmentsOfTopic(e.node, topic.ID)))

		// The first burst is added to the compressed segment. The second is then sampled, and stays as it is behind it.
		for range 2 {
			for range 10 {
				e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("busy", partlyRandom(100_000, 100_000))))
			}
			time.Sleep(10 * time.Second)
		}
		e.sees("the log start", "0", e.conn.LogStart(topic, 0))
	})
}

func TestMoveProlongsNoRetention(t *testing.T) {
	const retention, segmentAge = 40, 5 // seconds, in each of which a record is written
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin(retentionChecks + "=1000")
		for _, after := range []string{"-1", "0"} {
			topic := e.NewTopic(e.T, pairs([]string{fmt.Sprint("retention.ms=", 1000*retention), fmt.Sprint("segment.ms=", 1000*segmentAge),
				compressAfter + "=" + after}), []int32{1})
			conn := e.conn
			for second := range 2 * retention {
				if second == 33 {
					e.reassign(topic, 0, 2)
					conn = e.dial(e.Node(2))
				}
				time.Sleep(time.Second)
				conn.MustProduce(topic, 0, bt.NewBatch(keyed("key", make([]byte, 100_000))))
				kept := float64(int64(second+1) - conn.LogStart(topic, 0))
				e.between("the seconds kept with "+compressAfter+"="+after, kept, float64(min(second+1, retention-1)), retention+segmentAge+2)
			}
		}
	})
}
