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

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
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

func TestReplicationSendsNoMoreFramesThanNeeded(t *testing.T) {
	const rounds, keepalives = 100, 80
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs, n.Host().YieldOneIn = 1, 0 // A request that is interrupted is written in two rounds.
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
		e.conn.Request(bt.DeleteRecordsRequest(topic, 0, 1), 2) // That moves the bound for tombstones, which is sent once.
		time.Sleep(32 * time.Second)                            // The first records may have opened a link of the bulk lane.
		want("a busy partition, whose high watermarks travel with the records", write(1, 0), rounds, rounds)
		want("eight of them", write(8, 0), rounds, rounds)
		e.sees("the records whose commit the follower does not know of yet", "1",
			e.conn.LogEnd(topic, 0)-e.dial(p.follower).Fetch(topic, 0, 1).HighWatermark)
		want("a quiet one", write(1, 2*watermarkDelay), 2*rounds, rounds)
		want("a rest", sleeping(40*time.Second), restingAnswers+keepalives, restingPulls+2*keepalives)

		e.conn.Request(bt.DeleteTopicsRequest(topic.Name), 5)
		_, pulls, _ := p.frames(sleeping(40 * time.Second))
		e.between("the pulls on a link that carries nothing, until it is closed after half a minute", pulls-restingPulls, keepalives/2, 2*keepalives)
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

func TestFollowerThatCannotReachItsLeaderSaysSoAndKeepsTrying(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		out, _ := routes(p.follower, p.leader)
		heal := block(kernel.Reject, out...)
		p.follower.Host().ResetConnections(1)
		time.Sleep(3 * time.Second) // The pause between its attempts grows to its limit.
		heal()
		e.takes("a record", 0, 120*time.Millisecond, func() { e.fill(topic, 0, 1, 10) })
		e.complains("leader cannot be reached for replication")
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
		time.Sleep(time.Second) // The emptied logs get new segments.
		e.counted("the next record at a follower", e.Nodes[1], counts{"engine_segments_rolled_total": 0}, func() { e.fill(topic, 0, 1, 10) })
	})
}

// No other node can have been elected while every eligible replica still pulls from the leader.
func TestLeaderWithoutAControllerLeadsWhileItsFollowerPulls(t *testing.T) {
	exactly(t, 5, func(e *exact) {
		e.troubled = true
		e.begin()
		voters := e.voters()
		learners := e.Others(voters...)
		e.node, e.conn = learners[0], e.dial(learners[0])
		p := pair{e, learners[0], learners[1]}
		topic := p.newTopic(1)
		heals := []func(){isolate(p.leader, voters...), isolate(p.follower, voters...)}
		code := func(after time.Duration) int16 {
			time.Sleep(after) // The lease runs out.
			return produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))[0].ErrorCode
		}
		kept := code(time.Second)
		for range 4 {
			kept = max(kept, code(time.Second))
		}
		heals = append(heals, isolate(p.leader, p.follower))
		e.sees("the codes with the follower and without it", fmt.Sprint(0, bt.ErrNotLeader), kept, code(3*time.Second))
		for _, heal := range heals {
			heal()
		}
		e.awaitInSync()
	})
}

// The keepalives of a link wait behind its reads.
func TestLinkThatWaitsForTheDiskIsReplacedOnlyIfItIsLive(t *testing.T) {
	const read = 8 * time.Second
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("millrace.cache.bytes=0", "millrace.stall.failover.enable=false")
		topic := p.newTopic(1)
		p.leaveBehind(1, 10_000, topic)
		e.evict()
		p.leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.Contains(path, folderOf(topic, 0)) {
				p.leader.BeforeDiskOperation = nil
				time.Sleep(read) // This is the latency of the disk.
			}
		}
		p.follower.Spawn(e.T)
		e.takes("a backlog", read, 2*time.Second, e.awaitInSync)
		time.Sleep(time.Second) // The follower returns to the live lane.
		release := e.hold(disktest.KindRead, folderOf(topic, 0))
		e.takes("a new record", time.Second, 3*time.Second, func() { e.fill(topic, 0, 1, 10) })
		release()
	})
}

func TestLeaderListsABadSectorThatItsFollowerWouldGet(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		topic, late := e.newTopic(1), e.Nodes[2]
		e.fill(topic, 0, 1, 10)
		late.Stop(e.T)
		e.fill(topic, 0, 3, 40_000)
		time.Sleep(time.Minute) // A checkpoint makes the records old.
		e.evict()
		e.Check(e.node.Disk().BreakSector(segmentsOf(e.node)[0], 60_000))
		e.begin()
		e.takes("the return of the follower", 0, 5*time.Second, e.awaitInSync)
		e.sees("its records, and the damage that the leader has repaired", "4 1",
			len(e.recordsAt(late, topic)), e.sumOf(e.node, "damage_mended_total", ""))
	})
}

func TestReplicationOfFsyncedRecordsLeavesNothingBehind(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(4, fsyncEach)
		e.wantNoAllocations(func() { produce(e.conn, toAll(topic, 4, -1, bt.BatchOf("v"))) })
	})
}

// The faster follower has pulled before the slower one's pull raised the high watermark.
func TestRecordsCarryTheHighWatermarkOfTheirDeparture(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		time.Sleep(time.Second) // The followers are on the live lane.
		for end := int64(2); end < 20; end++ {
			e.fill(topic, 0, 1, 10)
			for _, n := range e.Nodes[1:] {
				e.sees("the high watermark of a follower", fmt.Sprint(end-1), e.dial(n).Fetch(topic, 0, 0).HighWatermark)
			}
		}
	})
}
