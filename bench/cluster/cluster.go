package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"millrace/bench/peer"
	"millrace/bench/volume"
	"millrace/internal/sleep"
	"millrace/perf/proc"
)

const pollEvery = 20 * time.Millisecond

// cluster is one system under test in one directory.
type cluster struct {
	*options
	system string
	parent string
	table  *table

	row                 string // the one that runs
	dir                 string
	nodes               []*peer.Process // nil while stopped
	lateNodes           int             // see rig
	volumes             []*volume.Volume
	delay               *delayLine
	topics              int
	warmForLoad         bool // Its nodes have had the warm-up of throughput.go.
	startTime, startCPU time.Duration
}

func (c *cluster) node(id int32) *peer.Process { return c.nodes[id-1] }

func (c *cluster) founders() []*peer.Process { return c.nodes[:len(c.nodes)-c.lateNodes] }

// next returns the node after id in a ring of three.
func next(id int32) int32 { return id%3 + 1 }

func (c *cluster) report(figure string, value float64) { c.table.add(figure, c.system, value) }

// reportPaired reports a figure that the other systems get in the turns next to this one, so that the table can give their ratios.
func (c *cluster) reportPaired(figure string, value float64) {
	c.report(figure, value)
	if !slices.Contains(c.table.paired, figure) {
		c.table.paired = append(c.table.paired, figure)
	}
}

func (c *cluster) say(line string) { fmt.Fprintf(c.table.progress, "%s: %s\n", c.system, line) }

func (c *cluster) pids() (pids []int) {
	for _, n := range c.nodes {
		pids = append(pids, n.PID)
	}
	return pids
}

// measure runs the selected rows. Each gets fresh nodes, except that Kafka's are reused because they take long to start and
// warm up.
func (c *cluster) measure(ctx context.Context) (failures error) {
	defer c.stop()
	for _, r := range c.rowsOf(c.system, c.parent) {
		ctx, cancel := context.WithTimeout(ctx, rowTimeout+c.warmMax)
		defer cancel()
		rig := r.rig()
		special := rig.confined || rig.delayed || rig.settings != nil
		if special {
			c.stop()
		}
		if err := c.start(ctx, rig); err != nil {
			return errors.Join(failures, c.blame("starting", err))
		}
		c.row = r.name
		err := r.run(c, ctx)
		if err != nil {
			failures = errors.Join(failures, c.blame(r.name, err))
		}
		if err != nil || !isKafka(c.system) || special {
			c.stop()
		}
	}
	return failures
}

func (c *cluster) blame(step string, err error) error {
	err = fmt.Errorf("%s in %s, %s: %w", c.system, c.parent, step, err)
	fmt.Fprintln(c.table.progress, err)
	for _, n := range c.nodes {
		err = n.Blame(err)
	}
	return err
}

func (c *cluster) start(ctx context.Context, r rig) (err error) {
	if c.nodes != nil {
		return nil
	}
	if err := c.prepare(ctx, r); err != nil {
		return err
	}
	began := time.Now()
	if err := c.launch(ctx); err != nil {
		return err
	}
	c.startTime = time.Since(began)
	c.startCPU, err = c.cpuTime()
	return err
}

// prepare makes the nodes' directories, volumes and cgroups.
func (c *cluster) prepare(ctx context.Context, r rig) (err error) {
	parent, count := c.parent, 3
	if parent == onVolumes {
		parent = ""
	}
	if c.system == single || r.oneNode {
		count = 1
	} else if r.racks != "" {
		count = len(r.racks)
	}
	c.lateNodes = r.lateNodes
	if c.dir, err = os.MkdirTemp(parent, "millrace-bench-cluster-"); err != nil {
		return err
	}
	for i := 0; i < count && (r.confined || c.parent == onVolumes); i++ {
		v, err := volume.Mount(filepath.Join(c.dir, strconv.Itoa(i+1)))
		if err != nil {
			return err
		}
		c.volumes = append(c.volumes, v)
	}
	spec, err := c.specOf(ctx, c.system, r, c.table.progress)
	if err != nil {
		return err
	}
	if !isKafka(c.system) { // At its defaults, Kafka sends the same whatever the racks are.
		spec.Racks = r.racks
	}
	spec.LateNodes = r.lateNodes
	if r.delayed {
		spec.Detour = &peer.Detour{Listen: nearIP, Dial: farIP}
		if c.delay, err = openDelayLine(ctx, r.roundTrip); err != nil {
			return err
		}
	}
	if c.nodes, err = spec.Cluster(ctx, c.dir, count); err != nil {
		return err
	}
	for i, v := range c.volumes {
		if r.confined { // The row slows the volume down once it is filled.
			procs, failed := v.Confine(slowMemory)
			c.nodes[i].Confine(procs, slowMemory)
			err = errors.Join(err, failed)
		} else {
			err = errors.Join(err, v.Limit(volume.Typical()))
		}
	}
	return err
}

// launch starts the nodes that are down and waits until each node lists all brokers.
func (c *cluster) launch(ctx context.Context) error {
	for _, n := range c.founders() {
		if !n.Alive() {
			if err := n.Launch(ctx); err != nil {
				return err
			}
		}
	}
	return c.await(ctx, func() error {
		for i := range c.founders() {
			m, err := c.metadata(ctx, int32(i+1))
			if err != nil {
				return err
			}
			if len(m.Brokers) != len(c.founders()) {
				return fmt.Errorf("node %d lists %d brokers", i+1, len(m.Brokers))
			}
		}
		return nil
	})
}

func (c *cluster) stop() {
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, v := range c.volumes {
		if err := v.Close(); err != nil {
			fmt.Fprintf(c.table.progress, "the volume at %s is not removed: %v\n", v.Dir, err)
		}
	}
	c.delay.close()
	c.delay = nil
	os.RemoveAll(c.dir)
	c.nodes, c.volumes, c.dir = nil, nil, ""
	c.warmForLoad = false
}

func (c *cluster) cpuTime() (sum time.Duration, err error) {
	for _, n := range c.founders() {
		used, failed := proc.TreeCPUTime(n.PID)
		sum, err = sum+used, errors.Join(err, failed)
	}
	return sum, err
}

func (c *cluster) running() (count int) {
	for _, n := range c.nodes {
		if n.Alive() {
			count++
		}
	}
	return count
}

// await repeats check until it succeeds, and gives up if a node exits meanwhile.
func (c *cluster) await(ctx context.Context, check func() error) error {
	for running := c.running(); ; {
		err := check()
		switch {
		case err == nil:
			return nil
		case c.running() < max(running, 1):
			return fmt.Errorf("a node has exited: %w", err)
		case !sleep.For(ctx, pollEvery):
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}
