// Command testcontainers starts $IMAGE through the Kafka module, and sends a record through it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	began := time.Now()
	broker, err := kafka.Run(ctx, os.Getenv("IMAGE"),
		testcontainers.WithHostConfigModifier(func(c *container.HostConfig) { c.CgroupParent = os.Getenv("CGROUP") }))
	if err != nil {
		return err
	}
	ready := time.Since(began)
	seeds, err := broker.Brokers(ctx)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.AllowAutoTopicCreation(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("hello")}).FirstErr(); err != nil {
		return err
	}
	fetches := client.PollFetches(ctx)
	client.Close()
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "hello" {
		return fmt.Errorf("read %v: %v", records, fetches.Err())
	}
	fmt.Printf("ok: Go, kafka.Run: ready in %.2f s\n", ready.Seconds())
	return broker.Terminate(ctx)
}
