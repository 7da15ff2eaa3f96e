//go:build sim

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// growingQueue is a share group that begins at the latest records, on a topic that gains partitions while the group's only worker
// comes and goes. Every record that is acknowledged after the first delivery must be delivered.
type growingQueue struct {
	*workload
	delivered map[logSlot]bool
}

func (s *simulation) startGrowth() {
	q := &growingQueue{s.newWorkload(1, nil), map[logSlot]bool{}}
	group := q.topic.Name
	for name, value := range map[string]string{"share.record.lock.duration.ms": "5000", "share.delivery.count.limit": "10"} {
		s.await(name+" is set", func() bool { return bt.Dial(s.t, s.Nodes[0].Addr).SetGroupConfig(group, name, value) == 0 })
	}
	first := len(q.replicas)
	repeatUntilDone(q.whileOpen, &q.reading, 0, q.work)
	producer := q.client(kgo.DefaultProduceTopic(group), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	for p := range int32(first) {
		q.await("the group has begun", func() bool {
			r, err := producer.ProduceSync(q.whileOpen, &kgo.Record{Partition: p, Value: recordID{}.value()}).First()
			time.Sleep(500 * time.Millisecond)
			return err == nil && q.delivered[logSlot{p, r.Offset}]
		})
	}

	partitions, id := first, recordID{Producer: 1}
	repeatUntilDone(q.whileProducing, &q.producing, 2*time.Second, func() {
		ctx, cancel := context.WithTimeout(q.whileProducing, beyondSession)
		defer cancel()
		resp, err := kadm.NewClient(producer).UpdatePartitions(ctx, partitions+1, group)
		if err == nil && resp[group].Err == nil {
			q.count("partitions added", 1)
		}
		if topics, err := kadm.NewClient(producer).ListTopics(ctx, group); err == nil {
			partitions = max(partitions, len(topics[group].Partitions))
			producer.ForceMetadataRefresh()
		}
	})
	repeatUntilDone(q.whileProducing, &q.producing, s.paced(50*time.Millisecond), func() {
		id.Number++
		sent := id
		// The client refuses a partition that it does not know yet.
		r := &kgo.Record{Partition: rand.Int32N(int32(partitions)), Value: sent.value()}
		if int(r.Partition) >= first { // The event may be older than its partition.
			r.Timestamp = time.Now().Add(-time.Minute)
		}
		producer.TryProduce(context.Background(), r,
			func(r *kgo.Record, err error) {
				if err == nil {
					q.ack(logSlot{r.Partition, r.Offset}, sent)
				}
			})
	})
	q.producers = append(q.producers, producer)
	s.loads = append(s.loads, load{[]*workload{q.workload}, func() {
		before := len(q.delivered)
		q.await("records are delivered", func() bool { return len(q.delivered) > before })
	}, q.verify})
}

// work runs a worker for a few seconds, and then leaves the group empty for a while.
func (q *growingQueue) work() {
	c, err := kgo.NewClient(q.options(kgo.ShareGroup(q.topic.Name), kgo.ConsumeTopics(q.topic.Name), kgo.FetchMaxWait(time.Second/4))...)
	q.l.check(err)
	ctx, cancel := context.WithTimeout(q.whileOpen, time.Second+rand.N(10*time.Second))
	defer cancel()
	for ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			at := logSlot{r.Partition, r.Offset}
			q.readValue("the worker", at, r.Value)
			q.delivered[at] = true
			r.Ack(kgo.AckAccept)
		})
		time.Sleep(20 * time.Millisecond)
	}
	c.Close()
	time.Sleep(rand.N(3 * time.Second))
}

func (q *growingQueue) verify() {
	q.finishProducing()
	for at, s := range q.seen {
		if s.id.Producer == 1 && !q.delivered[at] {
			q.await(fmt.Sprintf("%+v is delivered", at), func() bool { return q.delivered[at] })
		}
	}
	q.failOnAnomaly()
}
