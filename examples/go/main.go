// Orders produces to the topic orders, or consumes it in the group billing. docs/applications.md says how to run it.
package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func connection() ([]kgo.Opt, error) {
	brokers := strings.Split(cmp.Or(os.Getenv("KAFKA_BROKERS"), "localhost:9092"), ",")
	options := []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil))}
	if os.Getenv("KAFKA_USER") == "" {
		return options, nil
	}

	ca, err := os.ReadFile(os.Getenv("KAFKA_CA"))
	if err != nil {
		return nil, fmt.Errorf("KAFKA_CA: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, errors.New("KAFKA_CA: the file has no certificate")
	}
	login := scram.Auth{User: os.Getenv("KAFKA_USER"), Pass: os.Getenv("KAFKA_PASSWORD")}
	return append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login.AsSha512Mechanism())), nil
}

func produce(ctx context.Context, options []kgo.Opt, key, value string) error {
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()

	return client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)}).FirstErr()
}

func consume(ctx context.Context, options []kgo.Opt) error {
	client, err := kgo.NewClient(append(options, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit())...)
	if err != nil {
		return err
	}
	defer client.Close()

	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(r *kgo.Record) { fmt.Printf("%s %s\n", r.Key, r.Value) })
		if err := client.CommitUncommittedOffsets(context.WithoutCancel(ctx)); err != nil {
			log.Print(err) // A later commit covers these records, or else they are delivered again.
		}
	}
}

func main() {
	options, err := connection()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	switch args := os.Args[1:]; {
	case len(args) == 3 && args[0] == "produce":
		err = produce(ctx, options, args[1], args[2])
	case len(args) == 1 && args[0] == "consume":
		err = consume(ctx, options)
	default:
		err = errors.New("usage: orders produce KEY VALUE | consume")
	}
	if err != nil {
		log.Fatal(err)
	}
}
