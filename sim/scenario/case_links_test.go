//go:build sim

package scenario

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Records arrive however many frames and links carry them, so only a count shows the waste.

const peerPort = 21093

// pair is a leader and a follower of which neither is the controller, so that little but replication passes between them.
type pair struct {
	*exact
	leader, follower *bt.Node
}

func (e *exact) beginPair(settings ...string) pair {
	e.begin(settings...)
	others := e.Others(e.Controller(e.T, e.node))
	e.node, e.conn = others[0], e.dial(others[0])
	return pair{e, others[0], others[1]}
}

func (p pair) newTopic(partitions int, configs ...string) bt.Topic {
	replicas := make([][]int32, partitions)
	for i := range replicas {
		replicas[i] = []int32{p.leader.ID, p.follower.ID}
	}
	topic := p.NewTopic(p.T, pairs(append(configs, "min.insync.replicas=1")), replicas...)
	time.Sleep(20 * time.Millisecond) // The follower begins to pull.
	return topic
}

// frames returns the leader's frames and the follower's writes during an action, and the links on which the leader has written.
func (p pair) frames(do func()) (answers, pulls, links float64) {
	ports := map[uint16]bool{}
	p.leader.Host().OnSend = func(to netip.AddrPort) {
		if to.Addr() == p.follower.Host().Addr && to.Port() != peerPort {
			answers, ports[to.Port()] = answers+0.5, true // The length of a frame is a write of its own.
		}
	}
	p.follower.Host().OnSend = func(to netip.AddrPort) {
		if to.Addr() == p.leader.Host().Addr && to.Port() == peerPort {
			pulls++
		}
	}
	do()
	p.leader.Host().OnSend, p.follower.Host().OnSend = nil, nil
	return answers, pulls, float64(len(ports))
}

func sleeping(span time.Duration) func() { return func() { time.Sleep(span) } }

func TestReplicationSendsNoMoreFramesThanNeeded(t *testing.T) {
	const rounds, keepalives = 100, 80
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs = 1
		}
		p := e.beginPair()
		restingAnswers, restingPulls, restingLinks := p.frames(sleeping(40 * time.Second))
		topic := p.newTopic(8)
		write := func(partitions int32, pause time.Duration) func() {
			return func() {
				for range rounds {
					produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf("v")))
					time.Sleep(pause) // This is the pace of the producer.
				}
			}
		}
		want := func(what string, do func(), answers, pulls float64) {
			gotAnswers, gotPulls, links := p.frames(do)
			e.between("the answers for "+what, gotAnswers, 0.97*answers, 1.1*answers)
			e.between("the pulls for "+what, gotPulls, 0.97*pulls, 1.1*pulls)
			e.between("the links for "+what, links, 1, restingLinks+1)
		}
		write(8, 0)()
		time.Sleep(32 * time.Second) // The first records may have opened a link of the bulk lane.
		want("a busy partition, whose high watermarks travel with the records", write(1, 0), rounds, rounds)
		want("eight of them", write(8, 0), rounds, rounds)
		e.sees("the records whose commit the follower does not know of yet", "1", e.conn.LogEnd(topic, 0)-e.dial(p.follower).Fetch(topic, 0, 0).HighWatermark)
		want("a quiet one", write(1, 2*watermarkDelay), 2*rounds, rounds)
		want("a rest", sleeping(40*time.Second), restingAnswers+keepalives, restingPulls+2*keepalives)

		e.conn.Request(bt.DeleteTopicsRequest(topic.Name), 5)
		time.Sleep(32 * time.Second) // A link that carries nothing is closed after half a minute.
		answers, pulls, _ := p.frames(sleeping(40 * time.Second))
		e.between("the frames without a topic", answers+pulls, 0, restingAnswers+restingPulls+2)
		e.takes("a record of a new topic", 0, 30*time.Millisecond, func() { e.fill(p.newTopic(1), 0, 1, 10) })
	})
}

func TestBusyLeaderGetsMoreLinksAndLosesThemAgain(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs, n.Thresholds.LinkBusy = 4, 200_000
		}
		p := e.beginPair()
		topic := p.newTopic(4)
		links := func(span, pause time.Duration, bytes int) float64 {
			write := func(span time.Duration) {
				for began := time.Now(); time.Since(began) < span; time.Sleep(pause) { // This is the pace of the producer.
					produce(e.conn, toAll(topic, 4, -1, numbered(0, bytes)))
				}
			}
			write(span)
			_, _, links := p.frames(func() { write(time.Second) })
			return links
		}
		quiet := links(2*time.Second, 500*time.Millisecond, 10)
		e.sees("the further links for many bytes, for little and for many answers", "1 0 1", links(2*time.Second, 500*time.Millisecond, 100_000)-quiet,
			links(45*time.Second, 500*time.Millisecond, 10)-quiet, links(2*time.Second, 40*time.Millisecond, 10)-quiet)
	})
}

func TestFollowerReplacesALinkThatIsSilentOrReset(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		write := func() { e.fill(topic, 0, 1, 10) }
		var goroutines []float64
		e.counted("broken links", p.leader, counts{"replication_isr_shrinks_total": 0}, func() {
			for range 10 {
				write()
				p.follower.Host().ResetConnections(1)
				e.takes("a record after a reset", 0, 30*time.Millisecond, write)
				time.Sleep(time.Second) // The other connections are made again.
				goroutines = append(goroutines, float64(runtime.NumGoroutine()))
			}
		})
		e.between("the goroutines that the resets have left", slices.Min(goroutines[7:])-slices.Min(goroutines[1:4]), -10, 2)
		time.Sleep(32 * time.Second) // A link of the bulk lane is closed.
		_, _, links := p.frames(sleeping(time.Second))
		_, _, later := p.frames(func() {
			time.Sleep(time.Second) // A keepalive shows the link.
			heal := isolate(p.leader, p.follower)
			time.Sleep(7 * time.Second) // TCP's backoff grows.
			heal()
			e.takes("a record after a silence", 0, time.Second, write)
		})
		e.between("the links that were added", later-links, 1, 2)
	})
}

// A follower may know of a partition before its leader.
func TestPullThatIsEarlyIsAnsweredAsSoonAsTheLeaderKnows(t *testing.T) {
	const delay = 30 * time.Millisecond
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		p.newTopic(1)
		p.leader.Host().Delay, p.leader.Host().Spared = delay, p.follower.Host()
		for range 5 {
			topic := p.newTopic(1)
			p.leader.AwaitPartition(e.T, topic, 0, bt.InSync)
			e.takes("the first record", 2*delay, 10*time.Millisecond, func() { e.conn.MustProduce(topic, 0, bt.BatchOf("v")) })
		}
		p.leader.Host().Delay = 0
	})
}

func TestDeleteRecordsReachesTheFollowersAtOnce(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 5, 10)
		for start := int64(1); start <= 5; start++ {
			e.takes("DeleteRecords", 0, 25*time.Millisecond, func() { e.conn.Request(bt.DeleteRecordsRequest(topic, 0, start), 2) })
			for _, n := range e.Nodes {
				e.sees("a replica's log start", fmt.Sprint(start), e.dial(n).Fetch(topic, 0, start).LogStartOffset)
			}
		}
	})
}

// leaveBehind stops the follower and writes a backlog to each topic.
func (p pair) leaveBehind(records, bytes int, topics ...bt.Topic) {
	p.troubled = true
	p.follower.Stop(p.T)
	for _, topic := range topics {
		p.fill(topic, 0, records, bytes)
	}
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
			for offset, conn := int64(0), e.dial(n); ; {
				records, next, err := bt.Delivered(conn.Fetch(topic, 0, offset), offset)
				if e.Check(err); next == offset {
					return all
				}
				for _, r := range records {
					all = append(all, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
				}
				offset = next
			}
		}
		put("secret=1", "kept=1")
		e.Nodes[2].Stop(e.T)
		put("kept=2", "kept=3", "secret", "last=1", "last=2", "end=1")
		for _, n := range e.Nodes[:2] {
			e.sees("the keys while a replica is away", "[3:kept=3 4:secret= 6:last=2 7:end=1]", keysAt(n))
		}
		e.begin()
		e.awaitInSync()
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
