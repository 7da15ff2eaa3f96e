package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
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
	sides := []*side{{variant: with}, {variant: without}}
	a, b := sides[0], sides[1]
	// This pair does not count: it faults in the memory that the others reuse, which is slow under a hypervisor.
	if err := f.runPair(ctx, dir, sides); err != nil {
		return p, err
	}
	for began := time.Now(); len(p.with) < pairsMin || !p.settled() && time.Since(began) < limit; slices.Reverse(sides) {
		if err := f.runPair(ctx, dir, sides); err != nil {
			return p, err
		}
		p.with, p.without = append(p.with, a.cost), append(p.without, b.cost)
	}
	return p, nil
}

// side is one half of a pair.
type side struct {
	variant
	nodes []*peer.Process
	cost  float64
}

// runPair starts new brokers, so that the luck of one process does not last through all pairs. CPU time is measured with both sides
// at work, between which the scheduler alternates faster than a shared host changes its speed. Other figures need the host alone.
func (f *fork) runPair(ctx context.Context, parent string, sides []*side) error {
	if f.figure.cpu {
		return f.runTogether(ctx, parent, sides)
	}
	if err := f.runTogether(ctx, parent, sides[:1]); err != nil {
		return err
	}
	return f.runTogether(ctx, parent, sides[1:])
}

func (f *fork) runTogether(ctx context.Context, parent string, sides []*side) error {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	for _, s := range sides {
		dir, err := os.MkdirTemp(parent, "millrace-bench-forks-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		s.nodes, err = s.prepare(ctx, dir, f.load.nodes)
		if err != nil {
			return err
		}
		for _, n := range s.nodes {
			defer n.Kill()
			if err := n.Launch(ctx); err != nil {
				return err
			}
		}
		if err := awaitReady(ctx, s.nodes); err != nil {
			return err
		}
	}
	var running sync.WaitGroup
	errs := make([]error, len(sides))
	for i, s := range sides {
		running.Go(func() {
			figures, err := f.load.run(ctx, s.nodes)
			if err == nil {
				s.cost = f.figure.of(figures)
			}
			errs[i] = err
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func awaitReady(ctx context.Context, nodes []*peer.Process) error {
	for _, n := range nodes {
		for !launch.Ready(n.Admin) {
			if !n.Alive() || !sleep.For(ctx, 10*time.Millisecond) {
				return n.Blame(errors.New("a broker did not get ready"))
			}
		}
	}
	return nil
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
	return peer.Millrace("millrace", self, "", peer.FromPageCache(settings...)).Cluster(ctx, dir, count)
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
	if len(result.Parts) == 0 {
		return nil, fmt.Errorf("%s has no part %d, since the given settings make some of its parts alike", o.Workload, o.Parts[0])
	}
	return result.Parts[0], nil
}
