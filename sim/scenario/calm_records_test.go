//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func allPartitions() (all []int32) {
	for p := range int32(calmPartitions) {
		all = append(all, p)
	}
	return all
}

func anyPartition() int32 { return rand.Int32N(calmPartitions) }

// send sends one record to each partition, and returns a function that waits for the answer.
func (c *calm) send(t *calmTopic, acks int16, valueBytes int, partitions ...int32) (receive func()) {
	var parts []bt.Part
	ends := t.ends
	for _, p := range partitions {
		parts = append(parts, bt.Part{Partition: p, Records: bt.BatchOf(strings.Repeat("v", valueBytes)).Encode()})
		t.ends[p]++
	}
	req := bt.ProduceRequest(12, acks, t.Topic, parts...)
	correlation := c.producer.Send(req, 12)
	return func() {
		for i, p := range c.producer.Receive(req, correlation).(*kmsg.ProduceResponse).Topics[0].Partitions {
			c.succeeds("Produce", p.ErrorCode)
			want := kmsg.NewProduceResponseTopicPartition()
			want.Partition, want.BaseOffset, want.LogStartOffset = partitions[i], ends[partitions[i]], 0
			bt.Want(c.T, "the answer to a Produce", fmt.Sprintf("%+v", p), fmt.Sprintf("%+v", want))
		}
	}
}

func (c *calm) produce(t *calmTopic, acks int16, valueBytes int, partitions ...int32) {
	c.send(t, acks, valueBytes, partitions...)()
}

func (c *calm) produceProbes() (probes []func()) {
	for _, t := range []*calmTopic{c.plain, c.fsynced} {
		for _, acks := range []int16{1, -1} {
			what, paths := fmt.Sprint("acks=", acks), []path{roundTrip, written}
			if acks == -1 {
				paths = append(paths, replicated)
			}
			if t == c.fsynced {
				what, paths = what+" and fsync", append(paths, fsyncedEach)
			}
			probes = append(probes, func() {
				c.rest()
				c.within("a Produce with "+what, func() { c.produce(t, acks, bt.Pick(10, 10, 5000, 70_000), anyPartition()) }, paths...)
			}, func() {
				c.rest()
				c.within("a Produce to many partitions with "+what, func() { c.produce(t, acks, 10, allPartitions()...) }, paths...)
			})
		}
	}
	return append(probes, c.probePipeline)
}

// probePipeline sends requests without waiting. Metadata among them waits for those before it, and holds up the rest.
func (c *calm) probePipeline() {
	c.rest()
	var receives []func()
	var paths []path
	for range 6 {
		receives = append(receives, c.send(bt.Pick(c.plain, c.fsynced), bt.Pick[int16](1, -1), 10, rand.Int32N(2)))
		paths = append(paths, roundTrip, written, replicated)
		if rand.IntN(6) == 0 {
			req := bt.MetadataRequest(c.plain.Name)
			correlation := c.producer.Send(req, 12)
			receives, paths = append(receives, func() { c.producer.Receive(req, correlation) }), append(paths, raftCommand)
		}
	}
	c.within("a pipeline of requests", func() {
		for _, receive := range receives {
			receive()
		}
	}, append(paths, fsyncedEach)...)
}

func (c *calm) fetchProbes() []func() {
	probes := c.fetchProbesAt("the leader", c.leader, roundTrip, written, replicated)
	if len(c.followers) > 0 {
		probes = append(probes, c.fetchProbesAt("a follower", bt.Pick(c.followers...), roundTrip, written, replicated, toldOnward)...)
	}
	return probes
}

func (c *calm) fetchProbesAt(where string, n *bt.Node, paths ...path) []func() {
	conn, t := c.dial(n), c.plain
	// The second record completes the minimum, if there is one.
	poll := func(what string, minBytes int32, records int) func() {
		return func() {
			p := anyPartition()
			c.within("a Fetch of the last record at "+where, c.beginFetch(conn, p, t.ends[p]-1, 1, 0), slices.Concat(paths, paths)...)
			finish := c.beginFetch(conn, p, t.ends[p], minBytes, 0)
			for range records - 1 {
				c.produce(t, -1, 1000, p)
			}
			c.rest()
			c.within(what+" at "+where, func() {
				defer c.send(t, 1, 1000, p)()
				finish()
			}, paths...)
		}
	}
	probes := []func(){poll("a long poll", 1, 1), poll("a long poll with a minimum", 1500, 2)}
	if n.Settings["max.incremental.fetch.session.cache.slots"] != "" { // The node may have no session to spare.
		return probes
	}
	return append(probes, c.sessionProbe(where, n, paths))
}

// beginFetch sends a long poll for a partition of the plain topic. finish reads on until it has all that was sent by then. That may
// take another Fetch, since a minimum also counts the records that are not committed yet.
func (c *calm) beginFetch(conn *bt.Conn, p int32, offset int64, minBytes int32, isolation int8) (finish func()) {
	req := bt.FetchRequest(16, calmWaitMillis, c.plain.Topic, bt.FetchFrom{Partition: p, Offset: offset})
	req.MinBytes, req.IsolationLevel = minBytes, isolation
	correlation := conn.Send(req, 16)
	return func() {
		part := lab.FetchedPart(conn.Receive(req, correlation))
		c.succeeds("Fetch", part.ErrorCode)
		_, next, err := bt.Delivered(part, offset)
		if err != nil || next == offset {
			c.T.Fatalf("in a calm, a long poll at offset %d got no records: %v", offset, err)
		}
		if next < c.plain.ends[p] {
			c.beginFetch(conn, p, next, 1, isolation)()
		}
	}
}

// sessionProbe writes to one partition after another. Each answer parks the other partitions of the session.
func (c *calm) sessionProbe(where string, n *bt.Node, paths []path) func() {
	t := c.plain
	session := c.dial(n).NewFetchSession(t.Topic, calmPartitions, 16)
	var sought bool
	check := func(parts []kmsg.FetchResponseTopicPartition) {
		for _, p := range parts {
			// A follower may not have the offset of a seek yet, and another partition's records end the wait for it.
			if n == c.leader || !sought || p.ErrorCode != kerr.NotLeaderForPartition.Code {
				c.succeeds("a Fetch in a session", p.ErrorCode)
			}
		}
	}
	follow := func() {
		for !slices.Equal(session.Offsets, t.ends[:]) {
			check(session.Request(calmWaitMillis))
		}
		sought = false
	}
	return func() {
		for p, end := range t.ends {
			if session.Offsets[p] < end {
				session.Seek(int32(p), end-1)
				sought = true
			}
		}
		c.within("a session that catches up at "+where, follow, slices.Concat(paths, paths)...)
		for i, p := range rand.Perm(calmPartitions)[:2] {
			receive := session.Send(calmWaitMillis)
			if i > 0 {
				c.rest()
			}
			c.within("a long poll in a session at "+where, func() {
				defer c.send(t, 1, 10, int32(p))()
				check(receive())
				follow()
			}, paths...)
		}
	}
}

// transactionProbes time EndTxn, and a read_committed consumer that waits for it.
func (c *calm) transactionProbes() []func() {
	t, coordinator, consumer := c.plain, c.dial(c.coordinator()), c.dial(c.leader)
	var x *bt.Transactor
	c.within("InitProducerId", func() { x = coordinator.NewTransactor(t.Topic) }, roundTrip, raftCommand, raftCommand, raftCommand)
	markers := []path{roundTrip, raftCommand, roundTrip, written, replicated, raftCommand}
	transact := func(what string, commit bool) func() {
		return func() {
			p := anyPartition()
			x.Conn = c.producer
			c.within("a Produce in a transaction", func() { c.succeeds("Produce", x.Produce(12, "v", p)) },
				append(markers, roundTrip, raftCommand, written, replicated)...) // It may wait for the last transaction to complete.
			finish := c.beginFetch(consumer, p, t.ends[p], 1, 1)
			x.Conn = coordinator
			t.ends[p] += 2
			c.rest()
			c.within("read_committed after "+what, func() {
				c.within("EndTxn", func() { c.succeeds("EndTxn", x.End(5, commit)) }, markers...)
				finish()
			}, markers...)
		}
	}
	return []func(){transact("a commit", true), transact("an abort", false)}
}

// survivor is a topic that goes through the faults, and so through changes of its leader and its ISR. It stays empty until they
// are over, so that they have nothing more to damage.
const survivor = "survivor"

func (c *calm) createSurvivor() {
	spec := bt.NewTopicSpec(survivor, 1, map[string]string{"min.insync.replicas": fmt.Sprint(min(len(c.Nodes), 2))})
	spec.ReplicationFactor = int16(min(len(c.Nodes), 3))
	c.succeeds("CreateTopics", c.producer.Request(bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

func (c *calm) probeSurvivor() {
	topic := c.leader.Metadata(c.T, survivor).Topics[0]
	c.succeeds("Metadata", topic.ErrorCode)
	state, t := topic.Partitions[0], bt.Topic{Name: survivor, ID: topic.TopicID}
	producer, consumer := c.dial(c.Node(state.Leader)), c.dial(c.Node(bt.Pick(state.ISR...)))
	for offset := range int64(2) {
		req := bt.FetchRequest(16, calmWaitMillis, t, bt.FetchFrom{Offset: offset})
		correlation := consumer.Send(req, 16)
		c.within("a record in a topic that has been through the faults", func() {
			producer.MustProduce(t, 0, lab.OneRecord())
			c.succeeds("Fetch", lab.FetchedPart(consumer.Receive(req, correlation)).ErrorCode)
		}, roundTrip, newFiles, replicated, toldOnward)
	}
}
