//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const starvedCPU, slowLinks = "sick: starved CPU", "sick: slow links"

// slowControllerGrace is what a client may wait beyond PauseMax if the links of the controller are slow. The election uses up franz-go's
// quick retries, and it may then ask the fenced node once more.
const slowControllerGrace = 5 * time.Second

// sicknesses are the faults of one node's disk, CPU or links to its peers. None may hold up a client for longer than PauseMax.
func (s *simulation) sicknesses() []fault {
	return []fault{
		{"sick: hung disk", needsNode, func(n *bt.Node) func() { return hang(n, "") }},
		{"sick: hung data disk", needsNode, func(n *bt.Node) func() { return delayData(n, time.Hour) }},
		{"sick: stalling data disk", needsNode, func(n *bt.Node) func() { return delayData(n, 2*time.Second) }},
		{"sick: read-only disk", needsNode, readOnly.begin},
		{"sick: disk quota", needsNode, overQuota.sparingState},
		{"sick: lost link", 0, func(n *bt.Node) func() { return isolate(n, bt.Pick(s.Others(n)...)) }},
		{slowLinks, 0, s.throttleLinks},
		{starvedCPU, needsNode, s.Starve},
	}
}

// throttleLinks limits the traffic between a node and its peers, but not that of clients.
func (s *simulation) throttleLinks(n *bt.Node) (end func()) {
	h := n.Host()
	s.Unaware.Store(n, true) // Pulls that were long on their way tell it that it still leads.
	h.Spared, h.BytesPerSecond = s.run.Clients, 16<<10
	return func() { h.Spared, h.BytesPerSecond = nil, 0 }
}

// delayData delays every operation of a node's disk, except those on the cluster state.
func delayData(n *bt.Node, delay time.Duration) (end func()) {
	ended := make(chan struct{})
	n.BeforeDiskOperation = func(_ disktest.Kind, path string) {
		if !strings.Contains(path, "/meta") && path != n.DataDir && path != volumeStat { // A Raft snapshot fsyncs that directory.
			select {
			case <-ended:
			case <-time.After(delay):
			}
		}
	}
	return func() { close(ended) }
}

// defaultClient writes to every partition of a topic, and reads them, with the default settings of franz-go.
type defaultClient struct {
	*checker.Workload
	pending map[string]time.Duration // when each record was sent that has not been read back
	bound   time.Duration
}

func (s *simulation) startDefaultClient() *defaultClient {
	c := &defaultClient{checker.NewWorkload(s.Lab, 1, nil), map[string]time.Duration{}, lab.PauseMax}
	c.AwaitInSync()
	client, err := kgo.NewClient(append(bt.ClientOptions(), kgo.SeedBrokers(s.Addrs()...), kgo.ConsumeTopics(c.Topic.Name),
		kgo.DefaultProduceTopic(c.Topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.Check(err)
	c.Clients = append(c.Clients, client)
	number := 0
	lab.RepeatUntilDone(c.WhileProducing, &c.Producing, 500*time.Millisecond, func() {
		for p := range c.Replicas {
			number++
			name := fmt.Sprintf("record %d of partition %d", number, p)
			c.pending[name] = kernel.Now()
			client.Produce(c.WhileOpen, &kgo.Record{Partition: int32(p), Value: []byte(name)}, nil)
		}
	})
	lab.RepeatUntilDone(c.WhileOpen, &c.Reading, 0, func() {
		for r := range client.PollFetches(c.WhileOpen).RecordsAll() {
			if _, sent := c.pending[string(r.Value)]; !sent {
				s.T.Errorf("the default client has read %s twice", r.Value)
			}
			delete(c.pending, string(r.Value))
		}
	})
	time.Sleep(time.Second)
	return c
}

// watch fails the test if a record takes longer than the bound from the producer to the consumer.
func (c *defaultClient) watch(span time.Duration) {
	for began := time.Now(); time.Since(began) < span; time.Sleep(100 * time.Millisecond) {
		for name, sent := range c.pending {
			if kernel.Now()-sent > c.bound {
				c.Lab.T.Errorf("the default client has waited for %v for %s", c.bound, name)
				return
			}
		}
	}
}

// outlastSickness leaves one node of a healthy cluster sick, and checks that all clients go on within PauseMax.
func (s *simulation) outlastSickness(f fault, n *bt.Node) {
	time.Sleep(lab.Probation)
	c := s.startDefaultClient()
	if f.name == slowLinks && n == s.controller {
		c.bound += slowControllerGrace
	}
	s.reserve(f.needs, n)
	end := s.begin(f, n)
	var watching sync.WaitGroup
	watching.Go(func() { c.watch(c.bound + 2*time.Second) })
	time.Sleep(lab.PauseMax)
	s.lasting = true
	// A node stays in sync if it is late by less than a session timeout. That can still outlast the locks and the requests of a queue's
	// consumers, or the transactions of a chain, whose timeouts are far shorter than the defaults.
	hasShortTimeouts := (f.name == slowLinks && s.run.Workload == "queue") || f.name == starvedCPU
	impatient := hasShortTimeouts && s.staysInSync(n)
	began := time.Now()
	if !impatient {
		s.awaitProgress()
	}
	// The workloads rest, freeze and wait for timeouts of their own.
	if took := time.Since(began); took > lab.PauseMax+s.Paced(time.Second) {
		s.T.Errorf("the workloads have gone on only after %v", lab.PauseMax+took)
	}
	s.lasting = false
	if f.name == starvedCPU { // The node still answers, so even the clients that were not timed must go on.
		s.awaitProgress()
	}
	watching.Wait()
	end()
	s.release(f.needs, n)
	c.StopProducing()
	s.Await("the default client has read everything", func() bool { return len(c.pending) == 0 })
	c.Close()
}

// staysInSync reports whether another node sees a node in the ISR of all its partitions.
func (s *simulation) staysInSync(n *bt.Node) bool {
	metadata, _ := s.ask(s.Others(n)[0], kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	hasLeft := func(p bt.Partition) bool { return slices.Contains(p.Replicas, n.ID) && !slices.Contains(p.ISR, n.ID) }
	return metadata != nil && !slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, hasLeft)
	})
}

// slowAllDisks checks that no leader and no ISR changes when the data disks of all nodes are slow or hang together.
func (s *simulation) slowAllDisks(*bt.Node) (end func()) {
	s.recover()
	time.Sleep(lab.Probation)
	before, delay := s.partitionStates(), bt.Pick(2*time.Second, time.Hour)
	var ends []func()
	for _, n := range s.Nodes {
		ends = append(ends, delayData(n, delay))
	}
	time.Sleep(lab.PauseMax)
	for _, end := range ends {
		end()
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(lab.BeyondSession)
	for name, state := range s.partitionStates() {
		if was, existed := before[name]; existed && state != was {
			s.T.Errorf("%s has changed from %s to %s", name, was, state)
		}
	}
	return func() {}
}

// partitionStates returns the leader, the leader epoch and the ISR of every partition.
func (s *simulation) partitionStates() map[string]string {
	states := map[string]string{}
	for _, topic := range s.Nodes[0].Request(s.T, kmsg.NewPtrMetadataRequest(), 12).(*kmsg.MetadataResponse).Topics {
		for _, p := range topic.Partitions {
			states[fmt.Sprint(*topic.Topic, "-", p.Partition)] = fmt.Sprint(p.Leader, p.LeaderEpoch, p.ISR)
		}
	}
	return states
}
