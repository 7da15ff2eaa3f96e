// Command sarama is IBM/sarama in the routine. It is also built with setup/sarama-1.45.mod.
package main

import (
	"context"
	"log"
	"time"

	"github.com/IBM/sarama"

	"millrace/test/clients/routine/lines"
)

func main() {
	sarama.Logger = log.Default()
	lines.Run(produce, consume)
}

func produce(args lines.Arguments) {
	config := sarama.NewConfig()
	config.ClientID = args.Name
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	if args.Idempotent {
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
		config.Producer.Retry.Max = 10 // as the manual advises
	}
	producer := lines.Must(sarama.NewAsyncProducer(args.Addrs, config))

	go func() {
		for m := range producer.Successes() {
			lines.Outcome(m.Value.(sarama.ByteEncoder), nil)
		}
	}()
	go func() {
		for failure := range producer.Errors() {
			lines.Outcome(failure.Msg.Value.(sarama.ByteEncoder), failure.Err)
		}
	}()
	for records := range lines.Sends() {
		for _, r := range records {
			producer.Input() <- &sarama.ProducerMessage{Topic: r.Topic, Partition: r.Partition, Key: sarama.ByteEncoder(r.Key),
				Value: sarama.ByteEncoder(r.Value)}
		}
	}
}

func consume(ctx context.Context, args lines.Arguments) {
	config := sarama.NewConfig()
	config.ClientID = args.Name
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := lines.Must(sarama.NewConsumerGroup(args.Addrs, args.Group, config))
	defer group.Close()
	for ctx.Err() == nil { // Consume returns at each rebalance.
		if err := group.Consume(ctx, args.Topics, printer{}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		lines.Received(m.Topic, m.Partition, m.Offset, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}
