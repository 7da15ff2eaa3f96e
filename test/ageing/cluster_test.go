package ageing

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// cluster is three nodes, with one application that must not notice what the others leave behind.
type cluster struct {
	*bt.Cluster
	t            testing.TB
	wide, steady bt.Topic
}

// steadyGroup sorts after all the groups of a pile.
const steadyGroup = "steady"

func start(t testing.TB, prepare func(*bt.Node), settings ...string) *cluster {
	// Months pass in seconds here, so producers must count as idle sooner.
	settings = append(settings, "auto.leader.rebalance.enable=false", "millrace.producers.idle.min.ms=1000")
	c := &cluster{Cluster: bt.NewCluster(t, 3, settings...), t: t}
	for _, n := range c.Nodes {
		n.Settings["millrace.mqtt.listeners"] = checker.MQTTAddr(n)
		prepare(n)
	}
	c.Start(t)
	replicas := make([][]int32, partitions)
	for i := range replicas {
		replicas[i] = []int32{1, 2, 3}
	}
	c.wide, c.steady = c.NewTopic(t, nil, replicas...), c.NewTopic(t, nil, []int32{2, 3, 1})
	c.dialMQTT(c.Nodes[0]).Publish(packet.Publish{Name: []byte("steady"), Payload: []byte("on"), ID: 1, QoS: 1, Retain: true})
	return c
}

// beside runs work while an idempotent producer writes and its group commits, and returns their longest pause. It fails the test if
// either is refused, or if a record is lost or doubled.
func (c *cluster) beside(work func()) (pause time.Duration) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.ProducerLinger(0), kgo.StopProducerOnDataLossDetected())
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	next := int64(-1)
	step := func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), bt.Patience)
		defer cancel()
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: c.steady.Name, Value: []byte("steady")}).First()
		if err != nil || next >= 0 && r.Offset != next {
			return fmt.Errorf("record %d has offset %d: %w", next, r.Offset, err)
		}
		next = r.Offset + 1
		offsets := kadm.Offsets{}
		offsets.AddOffset(c.steady.Name, 0, r.Offset, -1) // This leaves a lag of one.
		return kadm.NewClient(client).CommitAllOffsets(ctx, steadyGroup, offsets)
	}
	if err := step(); err != nil {
		c.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			began := time.Now()
			if err := step(); err != nil {
				c.t.Errorf("the steady application: %v", err)
				return
			}
			pause = max(pause, time.Since(began))
		}
	})
	func() {
		defer running.Wait() // This also runs if work fails the test.
		defer stop()
		work()
	}()
	return pause
}

// highest returns the highest value, on any node, of the series whose lines begin with prefix.
func (c *cluster) highest(prefix string) (most float64) {
	for _, n := range c.Nodes {
		for series, value := range seriesOf(c.t, n) {
			if strings.HasPrefix(series, prefix) {
				most = max(most, value)
			}
		}
	}
	return most
}

func seriesOf(t testing.TB, n *bt.Node) map[string]float64 {
	all := map[string]float64{}
	for line := range strings.Lines(n.Metrics(t)) {
		var value float64
		if cut := strings.LastIndexByte(line, ' '); strings.HasPrefix(line, "millrace_") {
			if _, err := fmt.Sscan(line[cut:], &value); err != nil {
				t.Fatal(line, err)
			}
			all[line[:cut]] = value
		}
	}
	return all
}

// check fails the test unless every node runs within its budgets, and all that was acknowledged is still there.
func (c *cluster) check(left, refused pile) {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Alive() {
			c.t.Fatalf("node %d was killed", n.ID)
		}
		series := seriesOf(c.t, n)
		for name, used := range series {
			// Requests that were admitted together may all grow a budget at once.
			if budget, ok := strings.CutPrefix(name, "millrace_budget_bytes"); ok && used > 1.1*series["millrace_budget_limit_bytes"+budget] {
				c.t.Errorf("node %d: %s is %.0f of %.0f", n.ID, name, used, series["millrace_budget_limit_bytes"+budget])
			}
		}
		if got, want := series["millrace_group_offsets"], (left.groups-refused.groups)*offsetsPerGroup+1; int(got) != want {
			c.t.Errorf("node %d has %.0f committed offsets, want %d", n.ID, got, want)
		}
	}
	coordinator := c.Controller(c.t, c.Nodes[0])
	lag := fmt.Sprintf(`millrace_group_lag{group=%q,partition="0",topic=%q}`, steadyGroup, c.steady.Name)
	bt.Eventually(c.t, "the steady group has its lag series", func() bool { return seriesOf(c.t, coordinator)[lag] == 1 })
	c.dialMQTT(c.Nodes[2]).Subscribe("steady", 0).Expect("steady on q0 retain")
}

// restart kills all nodes and starts them again.
func (c *cluster) restart() {
	for _, n := range c.Nodes {
		n.Kill(c.t)
	}
	c.Start(c.t)
}
