package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/internal/hotpath"
	"millrace/internal/launch"
	"millrace/internal/sleep"
)

const runTimeout = time.Minute

// variant is how the brokers of a run are set up.
type variant struct {
	hotpath.Thresholds
	settings []string
}

func (f *fork) variants() (with, without variant) {
	with.Thresholds = hotpath.Defaults()
	if f.given != nil {
		f.given(&with)
	}
	without = variant{with.Thresholds, slices.Clone(with.settings)}
	f.off(&without)
	return with, without
}

// measure runs pairs until they settle the verdict or the time is up. The sides take turns at going first.
func (f *fork) measure(ctx context.Context, dir string, limit time.Duration) (p pairs, err error) {
	with, without := f.variants()
	sides := []struct {
		variant
		costs *[]float64
	}{{with, &p.with}, {without, &p.without}}

	// This run does not count: it faults in the memory that the others reuse, which is slow under a hypervisor.
	if _, err := f.runOnce(ctx, dir, with); err != nil {
		return p, err
	}
	for began := time.Now(); len(p.with) == 0 || !p.settled() && time.Since(began) < limit; slices.Reverse(sides) {
		for _, side := range sides {
			cost, err := f.runOnce(ctx, dir, side.variant)
			if err != nil {
				return p, err
			}
			*side.costs = append(*side.costs, cost)
		}
	}
	return p, nil
}

// runOnce runs the load on new brokers, so that the luck of one process does not last through all pairs.
func (f *fork) runOnce(ctx context.Context, parent string, v variant) (cost float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	dir, err := os.MkdirTemp(parent, "millrace-bench-forks-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	nodes, err := v.prepare(ctx, dir, f.load.nodes)
	if err != nil {
		return 0, err
	}
	for _, n := range nodes {
		defer n.Kill()
		if err := n.Launch(ctx); err != nil {
			return 0, err
		}
	}
	for _, n := range nodes {
		for !launch.Ready(n.Admin) {
			if !n.Alive() || !sleep.For(ctx, 10*time.Millisecond) {
				return 0, n.Blame(errors.New("a broker did not get ready"))
			}
		}
	}
	figures, err := f.load.run(ctx, nodes)
	if err != nil {
		return 0, err
	}
	return f.figure.of(figures), nil
}

func (v variant) prepare(ctx context.Context, dir string, count int) ([]*peer.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	thresholds, err := json.Marshal(v.Thresholds)
	if err != nil {
		return nil, err
	}
	settings := append([]string{thresholdsSetting + string(thresholds), "group.initial.rebalance.delay.ms=0"}, v.settings...)
	if count > 1 {
		settings = append(settings, "default.replication.factor=3", "min.insync.replicas=2")
	}
	return peer.Millrace("millrace", self, "", settings).Cluster(ctx, dir, count)
}

// run returns the figures of the load, or of its neighbour if it has one.
func (l load) run(ctx context.Context, nodes []*peer.Process) (figures *bench.Figures, err error) {
	o := l.options
	o.Broker, o.BrokerPID = nodes[0].Address, nodes[0].PID
	for _, n := range nodes[1:] {
		o.PeerPIDs = append(o.PeerPIDs, n.PID)
	}
	if l.neighbour != nil {
		o.Probe = func(ctx context.Context) (err error) {
			figures, err = l.neighbour.run(ctx, nodes)
			return err
		}
	}
	result, err := bench.Run(ctx, o)
	if err != nil || l.neighbour != nil {
		return figures, err
	}
	return result.Parts[0], nil
}
