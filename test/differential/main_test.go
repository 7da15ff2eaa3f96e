package differential

import (
	"context"
	"fmt"
	"os"
	"testing"

	"millrace/bench/peer"
)

var kafkaAddr, oldKafkaAddr = os.Getenv("MILLRACE_TEST_KAFKA"), ""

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
	say := func(text string) { fmt.Println(text) }
	oldHome, err := peer.OldKafkaHome(ctx, say)
	if err != nil {
		return err
	}
	for home, address := range map[string]*string{"": &kafkaAddr, oldHome: &oldKafkaAddr} {
		spec, err := peer.Kafka(ctx, home, nil, say)
		if err != nil {
			return err
		}
		own, err := os.MkdirTemp(dir, "")
		if err != nil {
			return err
		}
		kafka, err := spec.Start(ctx, own, nil)
		if err != nil {
			return err
		}
		defer kafka.Kill()
		*address = kafka.Address
	}
	m.Run()
	return nil
}
