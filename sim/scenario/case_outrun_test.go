//go:build sim

package scenario

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	floodBatchBytes = 100_000
	floodPause      = 50 * time.Millisecond // It offers 20 batches per second.
	slowLinkBytes   = 500_000               // It carries 5 batches per second.
)

// outrun is a topic whose leader is not the controller. Its two followers are no voters, so the quorum outlasts them.
type outrun struct {
	*exact
	topic     bt.Topic
	followers []*bt.Node
	batch     *bt.Batch
}

func withFollowersToOutrun(t *testing.T, partitions, answerBytes int, script func(o *outrun), settings ...string) {
	exactly(t, 5, func(e *exact) {
		e.troubled = true
		for _, n := range e.Nodes {
			n.Thresholds.AnswerBytes = answerBytes
		}
		// Links that are slow enough for a quick test would also make the leader count as sick, and hand over.
		e.begin(append([]string{"replica.lag.time.max.ms=6000", "millrace.stall.failover.enable=false"}, settings...)...)
		value := make([]byte, floodBatchBytes)
		_, _ = rand.Read(value) // It never fails.
		o := &outrun{exact: e, batch: bt.BatchOf(string(value))}

		e.Await("there are three voters", func() bool { return len(e.Quorum(e.node).CurrentVoters) == 3 })
		quorum := e.Quorum(e.node)
		for _, n := range e.Nodes {
			isNode := func(voter kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return voter.ReplicaID == n.ID }
			if !slices.ContainsFunc(quorum.CurrentVoters, isNode) {
				o.followers = append(o.followers, n)
			} else if n.ID != quorum.LeaderID {
				e.node = n
			}
		}
		e.conn = e.dial(e.node)
		replicas := []int32{e.node.ID, o.followers[0].ID, o.followers[1].ID}
		o.topic = e.NewTopic(e.T, nil, slices.Repeat([][]int32{replicas}, partitions)...)
		e.awaitInSync()

		script(o)
		for _, n := range o.followers {
			n.Host().BytesPerSecond = 0
		}
		e.begin()
		e.awaitInSync()
	})
}

// limitLinks spares the links to the controller, since a simulated link has one queue, in which heartbeats would wait for seconds.
func (o *outrun) limitLinks(bytesPerSecond int, nodes ...*bt.Node) {
	for _, n := range nodes {
		n.Host().BytesPerSecond = bytesPerSecond
		n.Host().Spared = o.Controller(o.T, o.node).Host()
	}
}

func (o *outrun) logEnd() int64 { return lab.WireClient{T: o.T, Node: o.node, Topic: o.topic}.LogEnd() }

// flood offers batches for a while, and returns how many were taken per second. None may be refused.
func (o *outrun) flood(acks int16, span time.Duration) float64 {
	conn := o.dial(o.node)
	before := o.logEnd()
	began := time.Now()
	for ; time.Since(began) < span; time.Sleep(floodPause) {
		if req := toAll(o.topic, 1, acks, o.batch); acks == 0 {
			conn.Send(req, req.Version)
		} else if code := produce(conn, req)[0].ErrorCode; code != 0 {
			o.T.Fatalf("a batch got the error %d", code)
		}
	}
	return float64(o.logEnd()-before) / time.Since(began).Seconds()
}

// smallestISR returns the size of the topic's smallest ISR.
func (o *outrun) smallestISR() int {
	smallest := 3
	for _, p := range o.node.Metadata(o.T, o.topic.Name).Topics[0].Partitions {
		smallest = min(smallest, len(p.ISR))
	}
	return smallest
}

func TestN191ConsumersGoOnBesideAProducerThatOutrunsBothFollowers(t *testing.T) {
	withFollowersToOutrun(t, 1, 1<<20, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		for range 4 {
			before := o.conn.LogEnd(o.topic, 0)
			o.between("the batches per second", o.flood(bt.Pick[int16](0, 1), 5*time.Second), 19, 21)
			o.between("the size of the ISR", float64(o.smallestISR()), 2, 3)
			o.between("the batches that consumers have got", float64(o.conn.LogEnd(o.topic, 0)-before), 10, 35)
		}
	})
}

// A round of a link takes 12 s, so each partition waits for twice replica.lag.time.max.ms between two answers.
func TestN191BurstOnManyPartitionsLeavesTheMinimumInSync(t *testing.T) {
	const partitions, batches = 30, 5
	withFollowersToOutrun(t, partitions, 250_000, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		for range batches {
			produce(o.conn, toAll(o.topic, partitions, 1, o.batch))
		}
		for began := time.Now(); o.conn.LogEnd(o.topic, partitions-1) < batches; time.Sleep(200 * time.Millisecond) {
			if size := o.smallestISR(); size < 2 || time.Since(began) > time.Minute {
				o.T.Fatalf("after %v the smallest ISR has %d replicas", time.Since(began), size)
			}
		}
	})
}

func TestN192OneSlowFollowerSlowsNoProducer(t *testing.T) {
	spareOneFollower(t, func(o *outrun) { o.limitLinks(slowLinkBytes, o.followers[0]) })
}

func TestN192OneDeadFollowerSlowsNoProducer(t *testing.T) {
	spareOneFollower(t, func(o *outrun) { o.kill(o.followers[0]) })
}

func spareOneFollower(t *testing.T, fault func(o *outrun)) {
	withFollowersToOutrun(t, 1, 1<<20, func(o *outrun) {
		fault(o)
		o.between("the batches per second", o.flood(1, 10*time.Second), 19, 21)
		o.sees("the ISR", "2", o.smallestISR())
	})
}

func TestN192NeededFollowerLeavesWhenItDies(t *testing.T) {
	failBothFollowers(t, func(o *outrun, n *bt.Node) (end func()) {
		o.kill(n)
		return func() {}
	})
}

func TestN192NeededFollowerLeavesWhenItHangs(t *testing.T) {
	failBothFollowers(t, func(o *outrun, n *bt.Node) (end func()) { return hang(n, folderOf(o.topic, 0)) })
}

func failBothFollowers(t *testing.T, fault func(*outrun, *bt.Node) (end func())) {
	withFollowersToOutrun(t, 1, 1<<20, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		o.flood(1, 10*time.Second)

		for _, n := range o.followers {
			defer fault(o, n)()
		}
		o.between("the batches per second", o.flood(1, 12*time.Second), 19, 21)
		o.sees("the ISR", "1", o.smallestISR())
	})
}

func TestN191ConsumersGoOnWhenOutrunFollowersReturn(t *testing.T) {
	withFollowersToOutrun(t, 1, 250_000, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		o.flood(1, 10*time.Second)
		for _, n := range o.followers {
			o.kill(n)
		}
		o.flood(1, 7*time.Second)
		o.sees("the ISR without followers", "1", o.smallestISR())

		stood := o.conn.LogEnd(o.topic, 0)
		for _, n := range o.followers {
			n.Spawn(o.T)
		}
		o.flood(1, 10*time.Second)
		o.between("the batches that consumers have got since", float64(o.conn.LogEnd(o.topic, 0)-stood), 20, 55)
	})
}

// floodThroughStop stops the leader, and goes on until it refuses a batch. It returns the end of what was acknowledged.
func (o *outrun) floodThroughStop() int64 {
	end := o.logEnd()
	o.node.Terminate(o.T)
	for conn := o.dial(o.node); ; time.Sleep(floodPause) {
		part := produce(conn, toAll(o.topic, 1, 1, o.batch))[0]
		if part.ErrorCode != bt.ErrNone {
			o.sees("the refusal", kerr.NotLeaderForPartition.Message, kerr.TypedErrorForCode(part.ErrorCode).Message)
			return end
		}
		end = part.BaseOffset + 1
	}
}

// endAtSuccessor returns the log end of the replica that leads once the first leader has stopped.
func (o *outrun) endAtSuccessor() int64 {
	p := o.followers[0].AwaitPartition(o.T, o.topic, 0, func(p bt.Partition) bool { return p.Leader >= 0 && p.Leader != o.node.ID })
	return lab.WireClient{T: o.T, Node: o.Node(p.Leader), Topic: o.topic}.LogEnd()
}

func TestN200StopKeepsABacklogAndServesOtherPartitions(t *testing.T) {
	withFollowersToOutrun(t, 1, 1<<20, func(o *outrun) {
		quiet := o.NewTopic(o.T, nil, idsOf(slices.Concat([]*bt.Node{o.node}, o.followers)))
		o.limitLinks(slowLinkBytes, o.followers...)
		o.flood(1, bt.Pick(200*time.Millisecond, 3*time.Second))

		var bystander sync.WaitGroup
		bystander.Go(func() {
			for range 30 {
				o.takes("an append to another partition", 0, atOnce, func() {
					o.sees("its error", "0", produce(o.conn, toAll(quiet, 1, 1, lab.OneRecord()))[0].ErrorCode)
				})
				time.Sleep(100 * time.Millisecond)
			}
		})
		acknowledged := o.floodThroughStop()
		o.node.AwaitExit(o.T)
		bystander.Wait()

		o.between("the log end of the next leader", float64(o.endAtSuccessor()), float64(acknowledged), float64(acknowledged))
		o.sees("whether the stop reports a loss", "false", strings.Contains(o.node.Log(), "the stop leaves records"))
	})
}

func TestN200StopCountsWhatIsLeftOfABacklogAfterTwentySeconds(t *testing.T) {
	withFollowersToOutrun(t, 1, 250_000, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		o.flood(1, 10*time.Second)
		end := o.logEnd()
		o.takes("the stop", 21*time.Second, 4*time.Second, func() { o.node.Stop(o.T) })

		var counted float64
		_, after, _ := strings.Cut(o.node.Log(), `lost if it leads" `)
		_, err := fmt.Sscanf(after, "records=%f partitions=1", &counted)
		o.Check(err)
		o.between("the records that are lost", float64(end-o.endAtSuccessor()), counted-10, counted)
	})
}

func TestN200StopWaitsForNoFollowerThatHangs(t *testing.T) {
	withFollowersToOutrun(t, 1, 250_000, func(o *outrun) {
		for _, n := range o.followers {
			defer hang(n, folderOf(o.topic, 0))()
		}
		o.flood(1, time.Second)
		o.takes("the stop", 0, 8*time.Second, func() { o.node.Stop(o.T) })
	}, "replica.lag.time.max.ms=30000")
}

func TestN201BacklogDelaysAPatientStopAndNoRollingRestart(t *testing.T) {
	withFollowersToOutrun(t, 1, 250_000, func(o *outrun) {
		o.limitLinks(slowLinkBytes, o.followers...)
		o.flood(1, 15*time.Second)
		status, err := o.command("cluster", "status", "--wait", "1s", "--broker", o.node.Addr)
		o.Check(err)
		if want := fmt.Sprint("Producers outrun the followers of 1 partition that node ", o.node.ID); !strings.Contains(status, want) {
			o.T.Errorf("the status lacks %q: %s", want, status)
		}

		end := o.logEnd()
		o.node.Stop(o.T)
		o.between("the log end of the next leader", float64(o.endAtSuccessor()), float64(end), float64(end))
	}, "replica.lag.time.max.ms=60000", "millrace.shutdown.wait.ms=60000")
}

func TestN202DiskThatAFloodHasFilledIsFreedUnaided(t *testing.T) {
	withFollowersToOutrun(t, 1, 250_000, func(o *outrun) {
		const retentionBytes, room = 2 << 20, 12 << 20
		o.conn.AlterTopic(o.topic.Name, bt.Change("retention.bytes", 0, new(fmt.Sprint(retentionBytes))))
		leaveRoom(room, o.node)
		o.limitLinks(slowLinkBytes, o.followers...)

		offer := func() int16 { return produce(o.conn, toAll(o.topic, 1, 1, o.batch))[0].ErrorCode }
		code := offer()
		for began := time.Now(); code == bt.ErrNone && time.Since(began) < time.Minute; code = offer() {
			time.Sleep(floodPause)
		}
		o.sees("the refusal", kerr.KafkaStorageError.Message, kerr.TypedErrorForCode(code).Message)
		end := o.logEnd()
		o.between("the bytes of the log", float64(end-o.conn.LogStart(o.topic, 0))*floodBatchBytes, 3*retentionBytes, 2*room)

		p := lab.Partition{Lab: o.Lab, Topic: o.topic}
		o.Await("consumers get all records", func() bool {
			return o.dial(p.CurrentLeader()).ListOffset(o.topic, 0, -1).Offset == end
		})
		o.resumes(p)
		o.node.Disk().SetCapacity(0)
	})
}
