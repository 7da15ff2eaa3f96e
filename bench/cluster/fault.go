package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"millrace/internal/sleep"
)

// fault is a signal that a node gets while probes run.
type fault struct {
	name    string
	signal  syscall.Signal
	records int // in each batch of the probes
}

func (f fault) run(c *cluster, ctx context.Context) error {
	for i, role := range []string{"the Raft leader", "another node"} {
		leader, err := c.raftLeader(ctx)
		if err != nil {
			return err
		}
		victim := ledBy(leader)[i]
		if err := f.strike(ctx, c, victim, f.name+" of "+role+": "); err != nil {
			return err
		}
		_ = c.node(victim).Signal(syscall.SIGCONT) // fails if the node has exited
		if err := c.launch(ctx); err != nil {
			return err
		}
		if c.system == kafka { // Otherwise the next fault would leave it below min.insync.replicas.
			if err := c.awaitISR(ctx, "__consumer_offsets", 3); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f fault) strike(ctx context.Context, c *cluster, victim int32, label string) error {
	probes, err := c.probes(ctx, victim, f.records)
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, p := range probes {
		running.Go(func() { p.run(ctx) })
	}
	if err := c.awaitSteady(ctx, probes); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	for _, p := range probes {
		p.take()
	}
	began := time.Now()
	if err := c.node(victim).Signal(f.signal); err != nil {
		return err
	}
	for f.signal != syscall.SIGSTOP && c.node(victim).Alive() {
		if !sleep.For(ctx, probeEvery) {
			return fmt.Errorf("node %d does not exit", victim)
		}
	}
	exit, failures := time.Since(began), 0
	if err := c.awaitSteady(ctx, probes); err != nil {
		return fmt.Errorf("%s%w", label, err)
	}
	for _, p := range probes {
		pause, failed := p.take()
		c.report(label+"pause of "+p.name+", s", pause.Seconds())
		failures += failed
	}
	if f.signal == syscall.SIGTERM {
		c.report(label+"errors", float64(failures))
		c.report(label+"time to exit, s", exit.Seconds())
	}
	return nil
}

func (c *cluster) awaitSteady(ctx context.Context, probes []*probe) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	since := time.Now()
	return c.await(ctx, func() (err error) {
		for _, p := range probes {
			err = errors.Join(err, p.steady(since))
		}
		return err
	})
}

// probes returns one probe for each role that the victim has. They get their metadata from a node that survives.
func (c *cluster) probes(ctx context.Context, victim int32, records int) (probes []*probe, err error) {
	survivor := next(victim)
	var topics [2]string
	for i, name := range []string{"a partition it led", "a partition it followed"} {
		topics[i], err = c.createTopic(ctx, ledBy(ledBy(victim)[i]))
		if err != nil {
			return nil, err
		}
		probes = append(probes, &probe{name: name, send: producer(topics[i], records), locate: func(ctx context.Context) string {
			if partitions, err := c.describe(ctx, survivor, topics[i]); err == nil && partitions[0].Leader > 0 {
				return c.node(partitions[0].Leader).Address
			}
			return ""
		}})
	}
	if probes[0].locate(ctx) == c.node(survivor).Address {
		return nil, fmt.Errorf("node %d lost its partition before the fault", victim)
	}
	group, err := c.groupAt(ctx, victim)
	if group == "" {
		return probes, err
	}
	return append(probes, &probe{name: "a group it coordinated", send: committer(group, topics[0]),
		locate: func(ctx context.Context) string {
			if id, err := c.coordinator(ctx, survivor, group); err == nil {
				return c.node(id).Address
			}
			return ""
		}}), nil
}

// groupAt finds the name of a group that a node coordinates, or "" if it coordinates none.
func (c *cluster) groupAt(ctx context.Context, node int32) (string, error) {
	for i := range 50 {
		group, id := fmt.Sprint("bench-", i), int32(0)
		if err := c.await(ctx, func() (err error) { id, err = c.coordinator(ctx, node, group); return err }); err != nil {
			return "", err
		}
		if id == node {
			return group, nil
		}
	}
	return "", nil
}

func (c *cluster) manyPartitions(ctx context.Context) error {
	replicas := make([][]int32, c.partitions)
	for i := range replicas {
		replicas[i] = ledBy(next(int32(i)))
	}
	topic, err := c.createTopic(ctx, replicas...)
	if err != nil {
		return err
	}
	sleep.For(ctx, settleTime)
	victim, err := c.raftLeader(ctx)
	if err != nil {
		return err
	}
	label, began := fmt.Sprintf("kill -9 of the Raft leader, %d partitions: ", c.partitions), time.Now()
	c.node(victim).Kill()
	if err := c.await(ctx, func() error { _, err := c.leaders(ctx, next(victim), topic); return err }); err != nil {
		return err
	}
	c.report(label+"all have a leader, s", time.Since(began).Seconds())
	if err := c.await(ctx, func() error { return c.served(ctx, next(victim), topic) }); err != nil {
		return err
	}
	c.report(label+"all are served, s", time.Since(began).Seconds())
	return nil
}
