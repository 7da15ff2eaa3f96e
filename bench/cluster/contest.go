package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/internal/sleep"
)

const (
	// Nodes count as settled once they use less than settledCores for settledTime. Nobody waits for that longer than settleTimeMax.
	settledCores  = 0.15
	settledTime   = 400 * time.Millisecond
	settleTimeMax = 10 * time.Second
)

// contestRow is a row whose systems all run at once and take the load in turns. The speed of a shared host drifts, so only figures that
// were taken close together make a ratio.
type contestRow struct {
	name    string
	systems []string
	racks   string
	oneNode bool
	fsyncs  bool // see rig
	run     func(*contest, context.Context) error
}

func contestRows() []contestRow {
	sides := []string{millrace, plain, other, kafka, kafkaTLS}
	return []contestRow{
		{name: "one-broker", systems: []string{millrace, other, kafka}, oneNode: true, run: (*contest).oneBroker},
		{name: "one-broker-fsync", systems: []string{millrace, kafka}, oneNode: true, fsyncs: true, run: (*contest).oneBrokerWithFsync},
		{name: "throughput", systems: sides, run: (*contest).throughput},
		{name: "fsync", systems: []string{millrace, other, kafka}, run: (*contest).fsyncs},
		{name: "catchup", systems: sides, run: (*contest).catchUp},
		{name: "kafka-tools", systems: sides, run: (*contest).kafkaTools},
		{name: "links", systems: []string{millrace, compressed}, racks: "abc", run: (*contest).links},
		// These come last, since Kafka's nodes keep the priority that they get there.
		{name: "overload", systems: []string{millrace, other, kafka}, run: (*contest).overload},
		{name: "latency", systems: []string{millrace, other, kafka}, run: (*contest).latency},
	}
}

// contest holds the running clusters of a row.
type contest struct {
	*options
	table    *table
	clusters []*cluster
	failures error
}

// phase is one short run on one cluster.
type phase func(*cluster, context.Context) error

// kafkaInTurns returns the settings of a Kafka that takes turns with other systems.
func kafkaInTurns() []string {
	// Kafka would otherwise remove the files of a phase a minute later, in another system's turn.
	soon := []string{"log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=1000"}
	// Its default of 50 would make clients that connect together repeat their SYN a second later.
	return append(soon, "socket.listen.backlog.size=4096")
}

// holdContests runs the selected rows in a directory. Kafka's three nodes stay up, and warm, from one row to the next.
func (o *options) holdContests(ctx context.Context, dir string, t *table) (failures error) {
	all := map[string]*cluster{}
	for _, system := range o.systems {
		all[system] = &cluster{options: o, system: system, parent: dir, table: t}
		defer all[system].stop()
	}

	for _, r := range contestRows() {
		if !slices.Contains(o.rows, r.name) || ctx.Err() != nil {
			continue
		}
		k := &contest{options: o, table: t}
		for _, system := range o.systems {
			takesPart := slices.Contains(r.systems, system)
			if takesPart {
				k.clusters = append(k.clusters, all[system])
			}
			if !takesPart || !isKafka(system) || len(all[system].nodes) == 1 {
				all[system].stop()
			}
		}
		if len(k.clusters) == 0 {
			continue
		}

		nodes := rig{racks: r.racks, oneNode: r.oneNode, fsyncs: r.fsyncs, kafkaSettings: kafkaInTurns()}
		k.each(ctx, "starting", rowTimeout, func(c *cluster, ctx context.Context) error {
			c.row = r.name
			c.say("starting")
			return c.start(ctx, nodes)
		})
		err := r.run(k, ctx)
		failures = errors.Join(failures, err, k.failures)
	}
	return failures
}

// each gives every cluster a turn. One that fails is stopped and takes no further part.
func (k *contest) each(ctx context.Context, name string, timeout time.Duration, run phase) {
	for _, c := range slices.Clone(k.clusters) {
		if ctx.Err() != nil {
			return
		}
		turn, cancel := context.WithTimeout(ctx, timeout)
		err := run(c, turn)
		cancel()
		if err == nil {
			c.settle(ctx)
		} else if ctx.Err() == nil {
			k.failures = errors.Join(k.failures, c.blame(name, err))
			k.clusters = slices.DeleteFunc(k.clusters, func(each *cluster) bool { return each == c })
			c.stop()
		}
	}
}

// warm runs a warm-up on each cluster of Kafka.
func (k *contest) warm(ctx context.Context, run phase) {
	k.each(ctx, "warming up", rowTimeout+k.warmMax, func(c *cluster, ctx context.Context) error {
		if !isKafka(c.system) {
			return nil
		}
		return run(c, ctx)
	})
}

// alternate runs all phases on all clusters, -repeats times or until -limit. So an early end leaves figures of every phase. The order
// of the clusters is reversed each time, which cancels a steady drift.
func (k *contest) alternate(ctx context.Context, name string, phases []phase) {
	k.awaitGo(ctx, k.table.progress)

	var longest time.Duration
	for repeat := 1; repeat <= k.repeats && ctx.Err() == nil; repeat++ {
		began := time.Now()
		if repeat > 1 && k.limit > 0 && time.Since(k.began)+longest > k.limit {
			fmt.Fprintf(k.table.progress, "%s: repeat %d would end after -limit %v\n", name, repeat, k.limit)
			return
		}

		fmt.Fprintf(k.table.progress, "%s: repeat %d of %d, after %v\n", name, repeat, k.repeats, time.Since(k.began).Round(time.Second))
		for _, run := range phases {
			k.each(ctx, name, rowTimeout, run)
		}
		slices.Reverse(k.clusters)
		longest = max(longest, time.Since(began))
	}
}

// favourLoad lowers the priority of all nodes. Real clients have CPUs of their own, and these would otherwise wait for a turn among
// the threads of three saturated nodes: a reader would fall behind for that reason alone.
func (k *contest) favourLoad(ctx context.Context) {
	const niceness = 10
	k.each(ctx, "lowering the priority", rowTimeout, func(c *cluster, _ context.Context) (failures error) {
		for _, pid := range c.pids() { // Each node leads a process group.
			failures = errors.Join(failures, os.NewSyscallError("setpriority", unix.Setpriority(unix.PRIO_PGRP, pid, niceness)))
		}
		return failures
	})
}

// awaitGo holds the first measurement back until the file of -await exists. The warm-up takes long but needs no quiet host.
func (o *options) awaitGo(ctx context.Context, progress io.Writer) {
	if o.goFile == "" {
		return
	}
	fmt.Fprintln(progress, "ready; waiting for the file", o.goFile)
	for {
		if _, err := os.Stat(o.goFile); err == nil || !sleep.For(ctx, time.Second) {
			break
		}
	}
	o.goFile = ""
	o.began = time.Now()
}

// settle waits until the nodes have finished what a phase left them, such as deleting its topic.
func (c *cluster) settle(ctx context.Context) {
	for began := time.Now(); time.Since(began) < settleTimeMax; {
		before, _ := c.cpuTime() // A node that has died fails the next phase.
		if !sleep.For(ctx, settledTime) {
			return
		}
		if after, _ := c.cpuTime(); (after - before).Seconds() < settledCores*settledTime.Seconds() {
			return
		}
	}
}
