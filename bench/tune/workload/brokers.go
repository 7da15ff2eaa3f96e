package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/internal/sleep"
)

// Brokers describe a cluster to start on this host.
type Brokers struct {
	Binary   string
	Dir      string // The data goes into a temporary directory below it.
	Nodes    int
	Settings []string // KEY=VALUE
}

// cluster is the brokers that were started.
type cluster struct {
	dir   string
	nodes []*peer.Process
}

// start starts the brokers and aims a load at them. The caller calls stop, even after an error.
func (c *cluster) start(ctx context.Context, b *Brokers, load *bench.Options) (err error) {
	c.dir, err = os.MkdirTemp(b.Dir, "millrace-tune-")
	if err != nil {
		return err
	}

	// Every trial has new groups. The default delay would take longer than the trial, and without any the first member would
	// learn of the others only with its next heartbeat.
	settings := append([]string{"group.initial.rebalance.delay.ms=100"}, b.Settings...)
	c.nodes, err = peer.Millrace("millrace", b.Binary, load.Version, settings).Cluster(ctx, c.dir, b.Nodes)
	if err != nil {
		return err
	}
	var pids []int
	for _, n := range c.nodes {
		if err := n.Launch(ctx); err != nil {
			return err
		}
		pids = append(pids, n.PID)
	}
	load.Broker = c.nodes[0].Address
	load.BrokerPID, load.PeerPIDs = pids[0], pids[1:]
	return c.awaitAll(ctx)
}

// awaitAll waits until all nodes have registered, since topics would get fewer replicas before that.
func (c *cluster) awaitAll(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].Address), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer client.Close()

	for c.exited() == nil && sleep.For(ctx, 50*time.Millisecond) {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil && len(m.Brokers) == len(c.nodes) {
			return nil
		}
	}
	return fmt.Errorf("start the brokers: %w", cmp.Or(ctx.Err(), errors.New("a node has exited")))
}

// exited returns a node that no longer runs, or nil.
func (c *cluster) exited() *peer.Process {
	for _, n := range c.nodes {
		if !n.Alive() {
			return n
		}
	}
	return nil
}

// stop kills the brokers and removes their data. It returns the run's error, with the log of a node that has died.
func (c *cluster) stop(err error) error {
	if n := c.exited(); n != nil && err != nil {
		err = n.Blame(err)
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}
