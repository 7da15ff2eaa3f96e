// Package mirror tests mirroring. The source is millrace, unless MILLRACE_TEST_KAFKA_NODES gives the number of nodes of an
// Apache Kafka cluster to start.
package mirror

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"

	"millrace/bench/peer"
)

// sourceSettings suit both kinds of source.
func sourceSettings() []string {
	return []string{"log.cleaner.backoff.ms=100", "group.initial.rebalance.delay.ms=0", "auto.create.topics.enable=false",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
}

// kafka is shared by the tests, which keep to topics and groups of their own. Those that kill its nodes do not run in parallel.
var kafka []*peer.Process

func TestMain(m *testing.M) {
	nodes, _ := strconv.Atoi(os.Getenv("MILLRACE_TEST_KAFKA_NODES"))
	if nodes == 0 {
		_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides it
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "millrace-kafka-")
	code := 1
	if err == nil {
		kafka, err = startKafka(context.Background(), dir, nodes, sourceSettings()...)
	}
	for _, p := range kafka {
		if err == nil {
			err = p.AwaitReady(context.Background())
		}
	}
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	for _, p := range kafka {
		p.Kill()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

func startKafka(ctx context.Context, dir string, nodes int, settings ...string) ([]*peer.Process, error) {
	settings = append(settings, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3")
	// With an authorizer, only super users can elect the first controller, and the tests' clients must not be super users.
	if nodes > 1 {
		settings = append(settings, "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT", "super.users=User:node",
			"sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.sasl.enabled.mechanisms=PLAIN",
			`listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required `+
				`username="node" password="node" user_node="node";`)
	}
	spec, err := peer.Kafka(ctx, "", settings, func(text string) { fmt.Println(text) })
	if err != nil {
		return nil, err
	}
	processes, err := spec.Cluster(ctx, dir, nodes)
	for _, p := range processes {
		if err == nil {
			err = p.Launch(ctx)
		}
	}
	return processes, err
}
