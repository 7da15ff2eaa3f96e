//go:build sim

package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// growingQueue is a share group that begins at the latest records, on a topic that gains partitions while the group's only worker
// comes and goes. Every record that is acknowledged after the first delivery must be delivered.
type growingQueue struct {
	*checker.Workload
	delivered map[checker.LogSlot]bool
}

func (s *simulation) startGrowth() {
	q := &growingQueue{checker.NewWorkload(s.Lab, 1, nil), map[checker.LogSlot]bool{}}
	group := q.Topic.Name
	for name, value := range map[string]string{"share.record.lock.duration.ms": "5000", "share.delivery.count.limit": "10"} {
		s.Await(name+" is set", func() bool { return bt.Dial(s.T, s.Nodes[0].Addr).SetGroupConfig(group, name, value) == 0 })
	}
	first := len(q.Replicas)
	lab.RepeatUntilDone(q.WhileOpen, &q.Reading, 0, q.work)
	producer := q.Client(kgo.DefaultProduceTopic(group), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	for p := range int32(first) {
		q.Await("the group has begun", func() bool {
			r, err := producer.ProduceSync(q.WhileOpen, &kgo.Record{Partition: p, Value: checker.RecordID{}.Value()}).First()
			time.Sleep(500 * time.Millisecond)
			return err == nil && q.delivered[checker.LogSlot{Partition: p, Offset: r.Offset}]
		})
	}

	partitions, id := first, checker.RecordID{Producer: 1}
	lab.RepeatUntilDone(q.WhileProducing, &q.Producing, 2*time.Second, func() {
		ctx, cancel := context.WithTimeout(q.WhileProducing, lab.BeyondSession)
		defer cancel()
		resp, err := kadm.NewClient(producer).UpdatePartitions(ctx, partitions+1, group)
		if err == nil && resp[group].Err == nil {
			q.Count("partitions added", 1)
		}
		if topics, err := kadm.NewClient(producer).ListTopics(ctx, group); err == nil {
			partitions = max(partitions, len(topics[group].Partitions))
			producer.ForceMetadataRefresh()
		}
	})
	lab.RepeatUntilDone(q.WhileProducing, &q.Producing, s.Paced(50*time.Millisecond), func() {
		id.Number++
		sent := id
		// The client refuses a partition that it does not know yet.
		r := &kgo.Record{Partition: rand.Int32N(int32(partitions)), Value: sent.Value()}
		if int(r.Partition) >= first { // The event may be older than its partition.
			r.Timestamp = time.Now().Add(-time.Minute)
		}
		producer.TryProduce(context.Background(), q.Vary(sent, r, 500<<10),
			func(r *kgo.Record, err error) {
				if err == nil {
					q.Ack(checker.LogSlot{Partition: r.Partition, Offset: r.Offset}, sent)
				}
			})
	})
	q.Producers = append(q.Producers, producer)
	s.loads = append(s.loads, load{[]*checker.Workload{q.Workload}, func() {
		before := len(q.delivered)
		q.Await("records are delivered", func() bool { return len(q.delivered) > before })
	}, q.verify})
}

// work runs a worker for a few seconds, and then leaves the group empty for a while.
func (q *growingQueue) work() {
	c, err := kgo.NewClient(q.Options(kgo.ShareGroup(q.Topic.Name), kgo.ConsumeTopics(q.Topic.Name), kgo.FetchMaxWait(time.Second/4))...)
	q.Lab.Check(err)
	ctx, cancel := context.WithTimeout(q.WhileOpen, time.Second+rand.N(10*time.Second))
	defer cancel()
	for ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			at := checker.LogSlot{Partition: r.Partition, Offset: r.Offset}
			q.ReadRecord("the worker", r)
			q.delivered[at] = true
			r.Ack(kgo.AckAccept)
		})
		time.Sleep(20 * time.Millisecond)
	}
	c.Close()
	time.Sleep(rand.N(3 * time.Second))
}

func (q *growingQueue) verify() {
	q.FinishProducing()
	for at, s := range q.Seen {
		if s.ID.Producer == 1 && !q.delivered[at] {
			q.Await(fmt.Sprintf("%+v is delivered", at), func() bool { return q.delivered[at] })
		}
	}
	q.FailOnAnomaly()
}
