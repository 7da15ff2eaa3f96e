// Command franz is franz-go in the routine.
package main

import (
	"context"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/clients/routine/lines"
)

func main() { lines.Run(produce, consume) }

func produce(args lines.Arguments) {
	client := lines.Must(kgo.NewClient(kgo.SeedBrokers(args.Addrs...), kgo.ClientID(args.Name), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer client.Close()
	for records := range lines.Sends() {
		for _, r := range records {
			client.Produce(context.Background(), &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value},
				func(r *kgo.Record, err error) { lines.Outcome(r.Value, err) })
		}
	}
}

func consume(ctx context.Context, args lines.Arguments) {
	client := lines.Must(kgo.NewClient(kgo.SeedBrokers(args.Addrs...), kgo.ClientID(args.Name), kgo.ConsumerGroup(args.Group),
		kgo.ConsumeTopics(args.Topics...)))
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { log.Println(topic, partition, err) })
		fetches.EachRecord(func(r *kgo.Record) { lines.Received(r.Topic, r.Partition, r.Offset, r.Value) })
	}
}
