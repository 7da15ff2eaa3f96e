// Command sarama is Shopify/sarama as an old client; old/doc.go says what it reads and prints. API_VERSION, such as 0.10.2.0, sets
// Config.Version.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/Shopify/sarama"
)

func main() {
	addrs, name, topics := strings.Split(os.Args[1], ","), os.Args[2], os.Args[3:]
	sarama.Logger = log.Default()
	producers := map[string]sarama.SyncProducer{}
	for _, codec := range []sarama.CompressionCodec{
		sarama.CompressionNone, sarama.CompressionGZIP, sarama.CompressionSnappy, sarama.CompressionLZ4,
	} {
		c := config(name)
		c.Producer.Compression = codec
		producers[codec.String()] = must(sarama.NewSyncProducer(addrs, c))
	}
	group := must(sarama.NewConsumerGroup(addrs, name, config(name)))
	ctx, cancel := context.WithCancel(context.Background())
	var consuming sync.WaitGroup
	consuming.Go(func() {
		for ctx.Err() == nil { // Consume returns at each rebalance.
			if err := group.Consume(ctx, topics, printer{}); err != nil {
				log.Print(err)
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
	produce(producers)
	cancel()
	consuming.Wait()
	if err := group.Close(); err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func config(name string) *sarama.Config {
	c := sarama.NewConfig()
	if version := os.Getenv("API_VERSION"); version != "" {
		c.Version = must(sarama.ParseKafkaVersion(version))
	}
	c.ClientID = name
	c.Producer.RequiredAcks, c.Producer.Retry.Max, c.Producer.Return.Successes = sarama.WaitForAll, 0, true
	c.Producer.Flush.Frequency, c.Producer.Partitioner = 10*time.Millisecond, sarama.NewManualPartitioner
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	return c
}

func produce(producers map[string]sarama.SyncProducer) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		producer, partition := producers[words[2]], int32(must(strconv.Atoi(words[1])))
		var messages []*sarama.ProducerMessage
		for i := 3; i < len(words); i += 2 {
			messages = append(messages, &sarama.ProducerMessage{
				Topic: words[0], Partition: partition, Key: sarama.StringEncoder(words[i]), Value: sarama.StringEncoder(words[i+1]),
			})
		}
		if err := producer.SendMessages(messages); err != nil {
			fmt.Println("failed", err.(sarama.ProducerErrors)[0])
		} else {
			fmt.Println("ok")
		}
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		fmt.Printf("record %s %d %d %s %s\n", m.Topic, m.Partition, m.Offset, m.Key, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}
