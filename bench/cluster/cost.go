package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	recordBytes  = 1024
	batchRecords = 100
	settleTime   = 2 * time.Second
	idleTime     = 5 * time.Second

	transactionTime = 6 * time.Second // of each part

	cpuFigure = "acks=all, 1 KB x 100: CPU of all nodes, s/GB"
)

func (c *cluster) startCost(context.Context) error {
	c.report("start to ready, s", c.startTime.Seconds())
	c.report("start to ready: CPU of all nodes, s", c.startCPU.Seconds())
	return nil
}

func (c *cluster) idle(ctx context.Context) error {
	sleep.For(ctx, settleTime)
	began := time.Now()
	before, err := c.cpuTime()
	sleep.For(ctx, idleTime)
	after, failed := c.cpuTime()
	if err := errors.Join(err, failed, ctx.Err()); err != nil {
		return err
	}
	c.report("idle: CPU of all nodes, cores", (after-before).Seconds()/time.Since(began).Seconds())
	return nil
}

// payload returns the number of bytes to produce, or an error if the disk lacks space for all replicas.
func (c *cluster) payload() (int64, error) {
	bytes := int64(c.megabytes) * 1e6
	return bytes, c.checkRoom(bytes, "-mb")
}

// checkRoom fails if the disk lacks space for all replicas of some bytes, whose number a flag sets.
func (c *cluster) checkRoom(bytes int64, flag string) error {
	if need, free := bytes*int64(len(c.nodes)+1), compare.FreeRoom(c.dir); free < need {
		return fmt.Errorf("%d MB are free and %d are needed: lower %s or choose other -dirs", free/1e6, need/1e6, flag)
	}
	return nil
}

func (c *cluster) produceCost(ctx context.Context) error {
	f, err := c.produce(ctx)
	if err != nil {
		return err
	}
	c.report(cpuFigure, f.Broker.CPUSecondsPerGB)
	c.report("acks=all, 1 KB x 100: throughput, MB/s", f.Produced.PayloadMBPerSec)
	c.reportMemory("acks=all, 1 KB x 100", f)
	return nil
}

func (c *cluster) produce(ctx context.Context) (*bench.Figures, error) {
	bytes, err := c.payload()
	if err != nil {
		return nil, err
	}
	parts, err := c.warmed(ctx, bench.Options{Workload: "P1", Given: []string{"bytes", "warmup"},
		Settings: bench.Settings{Bytes: bytes}})
	if err != nil {
		return nil, err
	}
	return parts[0], nil
}

func (c *cluster) transactions(ctx context.Context) error {
	o := bench.Options{Workload: "X1", Given: []string{"duration"}, Settings: bench.Settings{Duration: transactionTime}}
	parts, err := c.warmed(ctx, o)
	for _, f := range parts {
		c.report("transactions/s, "+f.Part, f.Produced.RequestsPerSecond)
		c.report("transactions, "+f.Part+": CPU of all nodes, us each", f.Broker.CPUMicrosPerReq)
	}
	return err
}

// runWorkload counts the usage of all nodes.
func (c *cluster) runWorkload(ctx context.Context, o bench.Options) ([]*bench.Figures, error) {
	o.Broker, o.BrokerPID = c.node(1).Address, c.node(1).PID
	o.Sample = c.sample
	for _, n := range c.nodes[1:] {
		o.PeerPIDs = append(o.PeerPIDs, n.PID)
	}
	result, err := bench.Run(ctx, o)
	if err != nil {
		return nil, err
	}
	return result.Parts, nil
}

func (k *contest) catchUp(ctx context.Context) error {
	k.alternate(ctx, "catchup", []phase{(*cluster).catchUp})
	return nil
}

// catchUp adds a replica rather than restarting one, so that the time to start is not counted.
func (c *cluster) catchUp(ctx context.Context) error {
	bytes, err := c.payload()
	if err != nil {
		return err
	}
	topic, err := c.createTopic(ctx, []int32{1, 2})
	if err != nil {
		return err
	}
	conn, err := wire.Dial(ctx, c.node(1).Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	send := producer(topic, batchRecords)
	for left := bytes; left > 0; left -= batchRecords * recordBytes {
		if err := send(conn); err != nil {
			return err
		}
	}
	pages := bench.NewWarmPages()
	defer pages.Close()
	if err := pages.Hold(ctx, bytes+bytes/4); err != nil {
		return err
	}
	began := time.Now()
	if err := c.reassign(ctx, topic, 1, ledBy(1)); err != nil {
		return fmt.Errorf("add a replica: %w", err)
	}
	if err := c.awaitISR(ctx, topic, 3); err != nil {
		return err
	}
	c.reportPaired("a new replica catches up: MB/s", float64(c.megabytes)/time.Since(began).Seconds())
	return c.deleteTopic(ctx, topic)
}
