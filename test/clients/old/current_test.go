package old

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
)

const mqttName = "mqtt"

func newFranz(t *testing.T, addrs []string, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(addrs...), kgo.ClientID("franz-go"), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func recordOf(r *kgo.Record) record {
	return record{partition{r.Topic, r.Partition}, r.Offset, string(r.Key), string(r.Value)}
}

// startFranz starts the current Kafka client. It writes what the old formats cannot carry: headers, zstd and transactions.
func startFranz(t *testing.T, addrs []string) *client {
	c := &client{name: "franz-go", codecs: []string{"zstd"}}
	plain := newFranz(t, addrs)
	transactor := newFranz(t, addrs, kgo.TransactionalID(c.name), kgo.TransactionTimeout(patience))
	write := func(producer *kgo.Client, records []record, suffix string) error {
		var list []*kgo.Record
		for _, r := range records {
			list = append(list, &kgo.Record{Topic: r.topic, Partition: r.number, Key: []byte(r.key), Value: []byte(r.value + suffix),
				Headers: []kgo.RecordHeader{{Key: "from", Value: []byte(c.name)}}})
		}
		return producer.ProduceSync(t.Context(), list...).FirstErr()
	}
	transact := func(records []record, suffix string, end kgo.TransactionEndTry) error {
		if err := transactor.BeginTransaction(); err != nil {
			return err
		}
		if err := write(transactor, records, suffix); err != nil {
			return errors.Join(err, transactor.EndTransaction(t.Context(), kgo.TryAbort))
		}
		return transactor.EndTransaction(t.Context(), end)
	}
	c.send = func(b batch) error {
		if b.topic != transactional {
			return write(plain, b.records, "")
		}
		if err := transact(b.records, "aborted", kgo.TryAbort); err != nil {
			return err
		}
		return transact(b.records, "", kgo.TryCommit)
	}

	consumer := newFranz(t, addrs, kgo.ConsumerGroup(c.name), kgo.ConsumeTopics(topics()...))
	ctx, cancel := context.WithCancel(t.Context())
	var consuming sync.WaitGroup
	consuming.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { c.receive(recordOf(r)) })
		}
	})
	c.close = func() { cancel(); consuming.Wait() }
	t.Cleanup(c.close)
	return c
}

// startMQTT starts a client with a persistent session, which publishes and subscribes at QoS 1. It knows no partitions and offsets.
func startMQTT(t *testing.T, addrs []string) *client {
	c := &client{name: mqttName, codecs: []string{"none"}}
	options := mqtt.NewClientOptions().SetClientID(c.name).SetCleanSession(false).SetProtocolVersion(4).SetConnectRetry(true).
		SetConnectRetryInterval(time.Second).SetMaxReconnectInterval(time.Second).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
			topic, key, _ := strings.Cut(strings.TrimPrefix(m.Topic(), "$kafka/"), "/")
			c.receive(record{partition: partition{topic: topic}, key: key, value: string(m.Payload())})
		})
	for _, addr := range addrs {
		options.AddBroker("tcp://" + addr)
	}
	wait := func(token mqtt.Token, limit time.Duration) error {
		if !token.WaitTimeout(limit) {
			return errors.New("no answer")
		}
		return token.Error()
	}
	session := mqtt.NewClient(options)
	check(t, wait(session.Connect(), patience))
	c.close = sync.OnceFunc(func() { session.Disconnect(1000) })
	t.Cleanup(c.close)
	for _, topic := range topics() {
		check(t, wait(session.Subscribe("$kafka/"+topic+"/#", 1, nil), patience))
	}
	c.send = func(b batch) error {
		for _, r := range b.records {
			// paho sends a message again after a reconnect, but may never complete its first token.
			if err := wait(session.Publish("$kafka/"+r.topic+"/"+r.key, 1, false, r.value), 3*time.Second); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}
