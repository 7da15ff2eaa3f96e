//go:build sim

package scenario

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/sim/kernel"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

// The delays by which the broker batches on purpose, as node/replication sets them. No other timer may hold up a client.
const (
	pullDelay      = time.Millisecond     // of a follower's confirmation
	watermarkDelay = 5 * time.Millisecond // of a high watermark on its way to the followers
)

const (
	calmPartitions = 4 // enough for a group commit to use the journal
	neverFlushed   = 1 << 62
	// calmWaitMillis is the timeout of the long polls. It is longer than any rest.
	calmWaitMillis = 5000
	// longRest outlasts the timers that end parking, and that retry long polls.
	longRest = 1200 * time.Millisecond
)

// path is what lies between a request and its answer, one step after the other.
type path struct {
	hops, diskOperations int
	batching             time.Duration
}

var (
	roundTrip   = path{hops: 2}
	written     = path{diskOperations: 1}
	replicated  = path{hops: 2, diskOperations: 2, batching: 3 * pullDelay} // A follower may change to the bulk lane, and back.
	toldOnward  = path{hops: 1, batching: watermarkDelay}
	fsyncedEach = path{diskOperations: 2 * 2 * calmPartitions} // a segment and its directory, at the leader and then at a follower
	newFiles    = path{hops: 10, diskOperations: 40 * calmPartitions}
	raftCommand = path{hops: 4, diskOperations: 4}
	// background is for work that a request may queue behind, such as a checkpoint or a new segment.
	background = path{hops: 10, diskOperations: 30}
)

func boundOf(paths ...path) (bound time.Duration) {
	for _, p := range append(paths, background) {
		steps := time.Duration(p.hops)*kernel.CalmDelayMax + time.Duration(p.diskOperations)*kernel.DiskTime(bt.FsyncMax)
		bound += steps + p.batching + p.batching/50 // A host's clock may be slow.
	}
	return bound
}

// calm is a phase without faults, stalls and workloads. Its clients must get every answer as soon as the network and the disks
// allow, since a lost wake-up otherwise hides behind a timer.
type calm struct {
	*simulation
	leader         *bt.Node
	followers      []*bt.Node
	replicas       []int32
	topicNames     []string
	plain, fsynced *calmTopic
	producer       *bt.Conn
	conns          []*bt.Conn
	pause          time.Duration // of the next rest
}

// calmTopic is a topic whose partitions have the same replicas.
type calmTopic struct {
	bt.Topic
	ends [calmPartitions]int64
}

// calmBefore probes a cluster whose workloads have not started.
func (s *simulation) calmBefore() {
	s.phase("a calm")
	// The topic of share groups would stay, and draw the faults' damage away from the workload.
	s.probeCalm(s.run.Workload == "queue" || s.run.Workload == "growth", (*calm).createSurvivor)
	s.complaints.Clients = true
}

// calmAfter probes a cluster whose workloads have ended.
func (s *simulation) calmAfter() {
	for _, w := range s.topics() {
		if w.Close != nil {
			w.Close()
		}
	}
	s.awaitNothingExplained()
	s.phase("a calm")
	s.probeCalm(rand.IntN(3) == 0, (*calm).probeSurvivor)
}

func (s *simulation) probeCalm(shares bool, last func(*calm)) {
	kernel.SetCalm(true)
	time.Sleep(100 * time.Millisecond) // Stalls and slow operations end.
	covered := probe.Timers()
	c := s.newCalm()
	probes := slices.Concat(c.produceProbes(), c.fetchProbes(), c.groupProbes(), c.transactionProbes(), c.mqttProbes())
	if shares {
		probes = append(probes, c.shareProbes()...)
	}
	rand.Shuffle(len(probes), func(i, j int) { probes[i], probes[j] = probes[j], probes[i] })
	rested := rand.IntN(len(probes))
	for i, run := range probes {
		c.pause = rand.N(2 * watermarkDelay)
		if i == rested {
			c.pause = longRest
		}
		run()
		c.pause = 0
		for again := rand.IntN(4) == 0; again; again = rand.IntN(2) == 0 {
			run()
		}
	}
	last(c)
	c.end()
	now := probe.Timers()
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if now[name] > covered[name] {
			s.T.Errorf("a wake-up was lost in a calm: %s", name)
		}
	}
	kernel.SetCalm(false)
}

func (s *simulation) newCalm() *calm {
	c := &calm{simulation: s}
	for _, i := range rand.Perm(len(s.Nodes))[:min(len(s.Nodes), bt.Pick(2, 3, 3))] {
		c.followers, c.replicas = append(c.followers, s.Nodes[i]), append(c.replicas, s.Nodes[i].ID)
	}
	c.leader, c.followers = c.followers[0], c.followers[1:]
	c.producer = c.dial(c.leader)
	c.plain, c.fsynced = c.newTopic(neverFlushed), c.newTopic(1)
	return c
}

// newTopic also times the first records, which wait for new shards, links and files.
func (c *calm) newTopic(flushMessages int64) *calmTopic {
	spec := bt.NewTopicSpec(bt.FreshName("calm"), -1, map[string]string{"flush.messages": fmt.Sprint(flushMessages),
		"flush.ms": "3600000", "min.insync.replicas": fmt.Sprint(min(2, len(c.replicas))), "compression.type": "producer",
		"segment.bytes": "1073741824", bt.AcksFsync: "false"})
	spec.ReplicationFactor = -1
	for p := range int32(calmPartitions) {
		spec.ReplicaAssignment = append(spec.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: c.replicas})
	}
	c.topicNames = append(c.topicNames, spec.Topic)
	t := new(calmTopic)
	c.within("a new topic", func() {
		created := c.producer.Request(bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0]
		c.succeeds("CreateTopics", created.ErrorCode)
		t.Topic = bt.Topic{Name: spec.Topic, ID: created.TopicID}
		c.produce(t, -1, 10, allPartitions()...)
	}, roundTrip, raftCommand, raftCommand, newFiles, roundTrip, replicated, replicated, fsyncedEach)
	return t
}

// dial is the only place where the calm's Kafka clients connect.
func (c *calm) dial(n *bt.Node) *bt.Conn {
	conn := bt.Dial(c.T, n.Addr)
	conn.ClientID = new("calm")
	c.conns = append(c.conns, conn)
	return conn
}

func (c *calm) coordinator() *bt.Node { return c.Controller(c.T, c.leader) }

// end deletes the topics, so that the faults have only those of the workloads to damage.
func (c *calm) end() {
	deleted := c.producer.Request(bt.DeleteTopicsRequest(c.topicNames...), 6).(*kmsg.DeleteTopicsResponse)
	for _, t := range deleted.Topics {
		c.succeeds("DeleteTopics", t.ErrorCode)
	}
	for _, conn := range c.conns {
		conn.NetConn.Close()
	}
}

// rest lets the requests that were sent begin to wait, and the brokers go idle. In a burst it does nothing.
func (c *calm) rest() { time.Sleep(c.pause) }

// awaited is the answer that a calm is timing.
type awaited struct {
	what         string
	began, bound time.Duration
}

// checkAwaited fails the seed if the awaited answer never comes. It allows twice the timeout of a long poll, so that an answer that
// is only late is reported with its delay, which shows the timer that brought it.
func (s *simulation) checkAwaited() {
	if a := s.awaited; a != nil && kernel.Now()-a.began > a.bound+2*calmWaitMillis*time.Millisecond {
		s.T.Errorf("in a calm, %s has not ended after %v, and the network and the disks explain %v", a.what, kernel.Now()-a.began, a.bound)
	}
}

// within fails the seed if do takes longer than the paths allow.
func (c *calm) within(what string, do func(), paths ...path) {
	began, bound, outer := kernel.Now(), boundOf(paths...), c.awaited
	c.awaited = &awaited{what, began, bound}
	do()
	c.awaited = outer
	took := kernel.Now() - began
	bt.Note("calm: %s took %v of %v", what, took, bound)
	c.run.Counts["answers timed in a calm"]++
	if took > bound {
		c.T.Fatalf("in a calm, %s took %v, and the network and the disks explain %v", what, took, bound)
	}
}

func (c *calm) succeeds(what string, code int16) {
	if code != bt.ErrNone {
		c.T.Fatalf("in a calm, %s failed with error %d", what, code)
	}
}
