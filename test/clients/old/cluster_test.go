package old

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/launch"
	"millrace/test/clients/broker"
)

// patience is reached only if something is broken, even on a busy machine.
const patience = 3 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !cond(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

type cluster struct {
	nodes            []*broker.Process
	addrs, mqttAddrs []string
	franz            *kgo.Client
	admin            *kadm.Client
}

func startCluster(t *testing.T) *cluster {
	free, err := launch.FreeAddrs(3 * nodes)
	check(t, err)
	c, peers := &cluster{addrs: free[:nodes], mqttAddrs: free[nodes : 2*nodes]}, free[2*nodes:]
	for i := range nodes {
		node, err := broker.New(os.Getenv("MILLRACE"), t.TempDir(), c.addrs[i], fmt.Sprint("node.id=", i+1),
			"millrace.cluster.listen="+peers[i], "controller.quorum.bootstrap.servers="+strings.Join(peers, ","),
			"millrace.mqtt.listeners="+c.mqttAddrs[i], "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=1000")
		check(t, err)
		c.nodes = append(c.nodes, node)
	}
	errs := make([]error, nodes)
	var starting sync.WaitGroup
	for i, node := range c.nodes {
		starting.Go(func() { // No node is ready without a quorum.
			if errs[i] = node.Start(); errs[i] != nil {
				return
			}
			t.Cleanup(func() {
				if node.Kill(); t.Failed() {
					t.Logf("end of the log of node %d:\n%s", i+1, launch.LogTail(node.LogFile(), 4000))
				}
			})
		})
	}
	starting.Wait()
	check(t, errors.Join(errs...))
	c.franz = newFranz(t, c.addrs)
	c.admin = kadm.NewClient(c.franz)
	c.createTopics(t)
	return c
}

func (c *cluster) createTopics(t *testing.T) {
	configs := map[string]map[string]*string{
		compacted: {"cleanup.policy": new("compact"), "segment.ms": new("3000"), "min.cleanable.dirty.ratio": new("0.01")},
		decoded:   {"compression.type": new("uncompressed")},
	}
	c.awaitHealth(t)
	for _, topic := range topics() {
		_, err := c.admin.CreateTopic(t.Context(), nodes, nodes, configs[topic], topic)
		check(t, err)
	}
	c.awaitHealth(t)
}

// awaitHealth waits until every node sees all nodes, and all replicas in sync.
func (c *cluster) awaitHealth(t *testing.T) {
	for _, seed := range c.franz.SeedBrokers() {
		eventually(t, "all nodes are known and all replicas in sync", func() bool {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), seed)
			return err == nil && len(resp.Brokers) == nodes && !slices.ContainsFunc(resp.Topics, func(topic kmsg.MetadataResponseTopic) bool {
				return slices.ContainsFunc(topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) })
			})
		})
	}
}
