// Command kafkago is segmentio/kafka-go in the routine.
package main

import (
	"context"
	"errors"
	"log"

	"github.com/segmentio/kafka-go"

	"millrace/test/clients/routine/lines"
)

func main() { lines.Run(produce, consume) }

func produce(args lines.Arguments) {
	writer := &kafka.Writer{
		Addr:         kafka.TCP(args.Addrs...),
		Transport:    &kafka.Transport{ClientID: args.Name},
		Balancer:     kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.Partition }),
		RequiredAcks: kafka.RequireAll, // By default it asks for no response, and so would meet no error.
	}
	defer writer.Close()
	for records := range lines.Sends() {
		var messages []kafka.Message
		for _, r := range records {
			messages = append(messages, kafka.Message{Topic: r.Topic, Partition: int(r.Partition), Key: r.Key, Value: r.Value})
		}
		go write(writer, messages)
	}
}

func write(writer *kafka.Writer, messages []kafka.Message) {
	err := writer.WriteMessages(context.Background(), messages...)
	each, partial := errors.AsType[kafka.WriteErrors](err)
	for i, m := range messages {
		if partial {
			err = each[i]
		}
		lines.Outcome(m.Value, err)
	}
}

func consume(ctx context.Context, args lines.Arguments) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: args.Addrs, GroupID: args.Group, GroupTopics: args.Topics,
		Dialer: &kafka.Dialer{ClientID: args.Name, Timeout: kafka.DefaultDialer.Timeout}, ErrorLogger: log.Default()})
	defer reader.Close()
	for ctx.Err() == nil {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			lines.Received(m.Topic, int32(m.Partition), m.Offset, m.Value)
			err = reader.CommitMessages(ctx, m)
		}
		if err != nil {
			log.Print(err)
		}
	}
}
