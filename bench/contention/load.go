package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/profile"
)

const (
	leadIn    = 2 * time.Second // Load before the recording starts, during which the partitions' files are created.
	formTime  = time.Minute
	pollEvery = 50 * time.Millisecond
)

// load is a workload of bench, spread over the connections and partitions.
type load struct {
	name, workload string
	nodes          int
	batch          int // records of 1 KB
}

func loads() []load {
	return []load{{"produce", "P4", 1, 16}, {"small", "P9", 1, 1}, {"fetch", "F1", 1, 16},
		{"tail", "F3", 1, 16}, {"replication", "P4", 3, 16}}
}

// options returns a run that is all warm-up, during which the brokers are recorded.
func (l load) options(o *options) bench.Options {
	s := bench.Settings{Partitions: o.partitions, Connections: o.connections,
		PerRequest: max(o.partitions/o.connections/l.nodes, 1), Readers: o.connections,
		Size: 1024, Batch: l.batch, Warmup: leadIn + time.Duration(o.seconds)*time.Second, Duration: bench.DurationMin}
	given := []string{"partitions", "size", "batch", "warmup", "duration", "connections", "per-request"}
	if l.workload == "F1" {
		given = append(given[:5], "readers")
	}
	return bench.Options{Workload: l.workload, Given: given, Settings: s}
}

// record starts fresh brokers and returns a recording of each under the load.
func (l load) record(ctx context.Context, o *options, binary, parent string) (recordings []*profile.Recording, err error) {
	dir, err := os.MkdirTemp(parent, l.name)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	settings := o.settings
	if l.nodes > 1 {
		settings = slices.Concat([]string{"default.replication.factor=3", "min.insync.replicas=2"}, settings)
	}
	nodes, err := peer.Millrace("millrace", binary, "", settings).Cluster(ctx, dir, l.nodes)
	if err != nil {
		return nil, err
	}
	defer func() {
		for _, n := range nodes {
			n.Kill()
			if err != nil && ctx.Err() == nil {
				err = n.Blame(err)
			}
		}
	}()
	if err := launch(ctx, nodes); err != nil {
		return nil, err
	}
	run := l.options(o)
	run.Broker, run.BrokerPID = nodes[0].Address, nodes[0].PID
	recordings = make([]*profile.Recording, len(nodes))
	run.Probe = func(ctx context.Context) error {
		time.Sleep(leadIn)
		errs := make([]error, len(nodes))
		var all sync.WaitGroup
		for i, n := range nodes {
			all.Go(func() { recordings[i], errs[i] = profile.Record(ctx, n.PID, n.Admin, o.seconds) })
		}
		all.Wait()
		return errors.Join(errs...)
	}
	_, err = bench.Run(ctx, run)
	return recordings, err
}

// launch starts the nodes and waits until the first lists them all.
func launch(ctx context.Context, nodes []*peer.Process) error {
	for _, step := range []func(*peer.Process, context.Context) error{(*peer.Process).Launch, (*peer.Process).AwaitReady} {
		for _, n := range nodes {
			if err := step(n, ctx); err != nil {
				return err
			}
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(nodes[0].Address), kgo.MetadataMinAge(pollEvery))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, formTime)
	defer cancel()
	for ; ; time.Sleep(pollEvery) {
		brokers, _ := kadm.NewClient(client).ListBrokers(ctx)
		if len(brokers) == len(nodes) {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d nodes have joined: %w", len(brokers), len(nodes), ctx.Err())
		}
	}
}
