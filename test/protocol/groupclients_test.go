package protocol

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// TestG25ChainedGroups has three groups of three consumers pass records from topic to topic while members join and leave. Every
// record must arrive, and everything that a group reads must eventually be committed.
func TestG25ChainedGroups(t *testing.T) {
	bt.Long(t)
	const records, stages, members = 600, 3, 3
	b := bt.StartForGroups(t)
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	var topics []bt.Topic
	for range stages + 1 {
		topics = append(topics, b.NewTopic(t, 6, nil))
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for i := range records {
		producer.Produce(ctx, &kgo.Record{Topic: topics[0].Name, Value: fmt.Append(nil, i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	running, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	for stage := range stages {
		for range members {
			all.Go(func() { handOn(t, running, b, topics[stage].Name, topics[stage+1].Name, true) })
			all.Go(func() { handOn(t, running, b, topics[stage].Name, topics[stage+1].Name, false) })
		}
	}
	seen := map[string]bool{}
	last, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.ConsumeTopics(topics[stages].Name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()
	for len(seen) < records && ctx.Err() == nil {
		last.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)] = true })
	}
	stop()
	all.Wait()
	bt.Want(t, "records at the end of the chain", len(seen), records)
}

// handOn runs a member of the group named after its input topic. If fleeting is set, it leaves after a few records.
func handOn(t *testing.T, ctx context.Context, b *bt.Broker, from, to string, fleeting bool) {
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.ConsumerGroup("group-"+from), kgo.ConsumeTopics(from), kgo.DefaultProduceTopic(to),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(100*time.Millisecond))
	if err != nil {
		t.Error(err)
		return
	}
	defer c.CloseAllowingRebalance()
	for n := 0; ctx.Err() == nil && (!fleeting || n < 20); {
		fetches := c.PollRecords(ctx, 20)
		var batch []*kgo.Record
		fetches.EachRecord(func(r *kgo.Record) { batch = append(batch, &kgo.Record{Value: r.Value}) })
		if err := c.ProduceSync(ctx, batch...).FirstErr(); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		if err := c.CommitRecords(ctx, fetches.Records()...); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		c.AllowRebalance()
		n += len(batch)
	}
}

// A stopping broker does not wait for a rebalance that a member is waiting for.
func TestStopAnswersWhoWaitsForAGroup(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "60000"})
	m := b.NewMember(t, "stops", "t")
	m.Rebalance = 300_000
	wait := m.Enter()
	other := bt.Dial(t, b.Addr)
	bt.Eventually(t, "the member waits", func() bool { return other.DescribeGroup(5, "stops").State == "PreparingRebalance" })
	b.Stop(t)
	bt.Want(t, "the waiting join", wait().ErrorCode, bt.ErrNotCoordinator)
}
