package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func runFranz(o options) {
	opts := []kgo.Opt{
		kgo.SeedBrokers(o.addr), kgo.DialTLSConfig(o.tls), kgo.DefaultProduceTopic(o.name),
		kgo.ConsumeTopics(o.name), kgo.ConsumerGroup(o.name),
	}
	for _, mechanism := range []sasl.Mechanism{
		plain.Auth{User: o.name, Pass: o.secret}.AsMechanism(),
		scram.Auth{User: o.name, Pass: o.secret}.AsSha256Mechanism(),
		scram.Auth{User: o.name, Pass: o.secret}.AsSha512Mechanism(),
		oauth.Auth{Token: o.secret}.AsMechanism(),
	} {
		if mechanism.Name() == o.mechanism {
			opts = append(opts, kgo.SASL(mechanism))
		}
	}
	client, err := kgo.NewClient(opts...)
	check(err)
	defer client.Close()
	ctx := context.Background()
	check(client.Ping(ctx))
	for round := range o.rounds {
		for i := range perRound {
			client.Produce(ctx, kgo.StringRecord(fmt.Sprint(round*perRound+i)), func(_ *kgo.Record, err error) { check(err) })
		}
		for read := 0; read < perRound; {
			fetches := client.PollFetches(ctx)
			check(fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { fmt.Printf("%s\n", r.Value) })
			read += fetches.NumRecords()
		}
		time.Sleep(pause)
	}
	check(client.CommitUncommittedOffsets(ctx))
}
