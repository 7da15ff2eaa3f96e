package differential

import (
	"context"
	"fmt"
	"os"
	"testing"

	"millrace/bench/peer"
)

var kafkaAddr = os.Getenv("MILLRACE_TEST_KAFKA")

func TestMain(m *testing.M) {
	if kafkaAddr != "start" {
		m.Run()
	} else if err := runBesideKafka(context.Background(), m); err != nil {
		fmt.Fprintln(os.Stderr, "start Apache Kafka:", err)
		os.Exit(1)
	}
}

func runBesideKafka(ctx context.Context, m *testing.M) error {
	dir, err := os.MkdirTemp("", "millrace-kafka-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	spec, err := peer.Kafka(ctx, "", nil, func(text string) { fmt.Println(text) })
	if err != nil {
		return err
	}
	kafka, err := spec.Start(ctx, dir, nil)
	if err != nil {
		return err
	}
	defer kafka.Kill()
	kafkaAddr = kafka.Address
	m.Run()
	return nil
}
