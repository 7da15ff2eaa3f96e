//go:build sim

package scenario

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// startInRacks starts node N in rack-N, with consumers steered to their racks.
func (s *simulation) startInRacks() {
	s.Set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
	for _, n := range s.Nodes {
		n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID)
	}
	s.StartAll()
}

// rackConsumer is a read_committed consumer in the rack of one node.
type rackConsumer struct {
	*kgo.Client
	s       *simulation
	fetched map[int32]float64 // by node, the records that it had served before the consumer's last values
}

func (s *simulation) consumeBeside(n *bt.Node, topic bt.Topic) rackConsumer {
	c := rackConsumer{s: s, fetched: map[int32]float64{}}
	c.sources()
	var err error
	c.Client, err = kgo.NewClient(kgo.SeedBrokers(s.Addrs()...), kgo.ConsumeTopics(topic.Name), kgo.Rack(n.Settings["broker.rack"]),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond))
	s.Check(err)
	return c
}

// sources returns the nodes that have served records since the last call.
func (c rackConsumer) sources() (ids []int32) {
	for _, n := range c.s.Nodes {
		records := n.Metric(c.s.T, "millrace_kafka_fetched_records_total")
		if records > c.fetched[n.ID] {
			ids = append(ids, n.ID)
		}
		c.fetched[n.ID] = records
	}
	return ids
}

// gets expects the next values within half a minute, and all of them from one node.
func (c rackConsumer) gets(what, want string, from *bt.Node) {
	c.s.T.Helper()
	ctx, cancel := context.WithTimeout(c.s.T.Context(), 30*time.Second)
	defer cancel()
	var values []string
	for len(values) < len(strings.Fields(want)) && ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	bt.Require(c.s.T, what+": the values", strings.Join(values, " "), want)
	bt.RequireSlice(c.s.T, what+": the nodes that served them", c.sources(), []int32{from.ID})
}

// evictOnFollower returns a partition that node 1 leads and has on its disk, while node 2 has evicted all of it. Between its committed
// values, "first second third", lies an aborted one.
func (s *simulation) evictOnFollower() lab.Partition {
	s.runFor(10 * time.Minute)
	s.addBucket()
	s.startInRacks()
	leader, small := s.Nodes[0], s.Nodes[1]
	p := s.NewPartition(leader, "remote.storage.enable", "true")
	p.Write(leader, "second")

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Addrs()...), kgo.DefaultProduceTopic(p.Topic.Name), kgo.TransactionalID("aborts"))
	s.Check(err)
	defer producer.Close()
	s.Check(producer.BeginTransaction())
	s.Check(producer.ProduceSync(s.T.Context(), kgo.StringRecord("aborted")).FirstErr())
	s.Check(producer.EndTransaction(s.T.Context(), kgo.TryAbort))
	p.Write(leader, "third")

	leaveRoom(1<<20, small)
	s.Await("the follower has evicted all", func() bool { return s.localStartOn(small, p.Topic) == 5 })
	bt.Require(s.T, "the leader's local start", localStart(p), 0)
	return p
}

func (s *simulation) localStartOn(n *bt.Node, topic bt.Topic) int64 {
	conn := bt.Dial(s.T, n.Addr)
	defer conn.NetConn.Close()
	req := bt.ListOffsetsRequest(topic, 0, checker.EarliestLocal)
	req.ReplicaID = -2 // A follower answers only a debugging tool.
	return conn.Request(req, 9).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func TestN170RackConsumerReadsATieredTopicOnUnequalDisks(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.evictOnFollower()
		read := func(what string, n *bt.Node) {
			c := s.consumeBeside(n, p.Topic)
			defer c.Close()
			c.gets(what, "first second third", n)
		}
		for _, n := range s.Nodes {
			read(fmt.Sprint("beside node ", n.ID), n)
		}

		leaveRoom(1<<20, s.Nodes[0])
		s.Await("the leader has evicted all", func() bool { return localStart(p) == 5 })
		read("when the leader has evicted too", s.Nodes[1])
	})
}

// OFFSET_OUT_OF_RANGE would make the consumer skip records that are in the store.
func TestN170FollowerThatHasNotHeardOfAnUploadRefersToTheLeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.addBucket()
		s.Set("broker.session.timeout.ms", "120000")
		s.startInRacks()
		controller := s.Controller(s.T, s.Nodes[0])
		leader, follower := s.Others(controller)[0], s.Others(controller)[1]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, checker.Tiered(lab.WithMinISR(2)), []int32{leader.ID, follower.ID})}
		ask := func(rack string, offset int64) lab.FetchOutcome {
			req := bt.FetchRequest(12, 500, p.Topic, bt.FetchFrom{Offset: offset})
			req.Rack = rack
			return lab.OutcomeOf(lab.FetchedPart(follower.Request(s.T, req, 12)))
		}
		empty := lab.FetchOutcome{PreferredReplica: -1}
		served := lab.FetchOutcome{PreferredReplica: -1, HasRecords: true}
		s.Await("the follower has the partition", func() bool { return ask("", 0) == empty })

		heal := isolate(follower, controller)
		p.Write(leader, "first")
		s.Await("the follower has dropped the record", func() bool { return s.localStartOn(follower, p.Topic) == 1 })
		rack := follower.Settings["broker.rack"]
		lab.RequireOutcome(s.T, "the log end with a rack", ask(rack, 1), empty)
		lab.RequireOutcome(s.T, "the evicted offset with a rack", ask(rack, 0), lab.FetchOutcome{PreferredReplica: leader.ID})
		lab.RequireOutcome(s.T, "the evicted offset without a rack",
			ask("", 0), lab.FetchOutcome{ErrorCode: bt.ErrNotLeader, PreferredReplica: -1})

		heal()
		s.Await("the follower serves the record", func() bool { return ask(rack, 0) == served })
	})
}

func TestN171LeaderServesARackConsumerWhoseFollowerCannotReadTheStore(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.evictOnFollower()
		leader, small := s.Nodes[0], s.Nodes[1]
		s.bucket.SetFault(objstoretest.Down())
		c := s.consumeBeside(small, p.Topic)
		defer c.Close()
		c.gets("during the outage", "first second third", leader)

		s.bucket.SetFault()
		time.Sleep(time.Minute + 5*time.Second)
		p.Write(leader, "fourth")
		c.gets("a minute later", "fourth", small)
	})
}

func TestN172RackConsumerLeavesANodeInMaintenance(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.startInRacks()
		leader, follower := s.Nodes[0], s.Nodes[1]
		p := s.NewPartition(leader)
		c := s.consumeBeside(follower, p.Topic)
		defer c.Close()
		c.gets("before", "first", follower)

		s.operate("cluster maintenance begin %d", follower.ID)
		time.Sleep(3 * time.Second)
		p.Write(leader, "second")
		c.gets("in maintenance", "second", leader)

		s.operate("cluster maintenance end %d", follower.ID)
		time.Sleep(3 * time.Second)
		p.Write(leader, "third")
		c.gets("afterwards", "third", follower)
	})
}
