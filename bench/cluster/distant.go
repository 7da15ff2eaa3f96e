package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/bench"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

// The rows in this file copy one partition over a link with a delay, and over the same link without one.
const (
	distantRoundTrip = 20 * time.Millisecond

	// The producers have 32 MB in flight together, which is the buffer of one Java producer.
	distantProducers = 64
	distantBatch     = 500 // records

	// Warm-up and measurement end earlier once a quarter and all of -mb are produced.
	distantWarmup = 2 * time.Second
	distantTime   = 4 * time.Second
)

// distance is the round trip between nodes.
type distance time.Duration

func needsDelayLine(rowName string) bool { return row{name: rowName}.rig().delayed }

func (d distance) run(c *cluster, ctx context.Context) error {
	bytes, err := c.payload()
	if err != nil {
		return err
	}
	pages := bench.NewWarmPages()
	defer pages.Close()
	if err := pages.Hold(ctx, 5*bytes); err != nil {
		return err
	}

	name := fmt.Sprintf("%d ms between nodes: ", time.Duration(d).Milliseconds())
	if c.system != kafka { // At its defaults it would take minutes.
		if err := c.distantCatchUp(ctx, name, bytes/2); err != nil {
			return err
		}
	}
	return c.distantProduce(ctx, name, bytes)
}

// flood produces to partition 0 until enough returns true, and adds the acknowledged bytes to acked.
func (c *cluster) flood(ctx context.Context, topic string, acked *atomic.Int64, enough func() bool) error {
	var running sync.WaitGroup
	failures := make([]error, distantProducers)
	for i := range failures {
		running.Go(func() {
			failures[i] = c.repeat(ctx, producer(topic, distantBatch), func(time.Duration) bool {
				acked.Add(distantBatch * recordBytes)
				return !enough()
			})
		})
	}
	running.Wait()
	return cmp.Or(failures...)
}

// repeat calls send on a connection to node 1, for as long as again, which gets the time that it took, returns true.
func (c *cluster) repeat(ctx context.Context, send func(*wire.Conn) error, again func(time.Duration) bool) error {
	conn, err := wire.Dial(ctx, c.node(1).Address)
	if err != nil {
		return err
	}
	defer conn.Close()

	for {
		began := time.Now()
		if err := send(conn); err != nil || !again(time.Since(began)) {
			return err
		}
	}
}

// distantProduce measures one saturated partition, and a light producer whose partition has the same replicas.
func (c *cluster) distantProduce(ctx context.Context, name string, bytes int64) error {
	heavy, heavyErr := c.createTopic(ctx, ledBy(1))
	light, lightErr := c.createTopic(ctx, ledBy(1))
	if err := errors.Join(heavyErr, lightErr); err != nil {
		return err
	}

	var running sync.WaitGroup
	var acked atomic.Int64
	var over atomic.Bool
	running.Go(func() { heavyErr = c.flood(ctx, heavy, &acked, over.Load) })
	for warm := time.Now().Add(distantWarmup); time.Now().Before(warm) && acked.Load() < bytes/4; {
		time.Sleep(pollEvery)
	}

	var waits []time.Duration
	began, before := time.Now(), acked.Load()
	lightErr = c.repeat(ctx, producer(light, 1), func(took time.Duration) bool {
		waits = append(waits, took)
		return sleep.For(ctx, pollEvery) && time.Since(began) < distantTime && acked.Load() < bytes
	})
	rate := float64(acked.Load()-before) / 1e6 / time.Since(began).Seconds()
	over.Store(true)
	running.Wait()
	if err := errors.Join(heavyErr, lightErr); err != nil {
		return err
	}

	slices.Sort(waits)
	c.report(name+"one partition, acks=all, MB/s", rate)
	c.report(name+"a light producer beside it, p50, ms", waits[len(waits)/2].Seconds()*1e3)
	return c.awaitISR(ctx, heavy, 3)
}

// distantCatchUp gives a partition of one replica a second one.
func (c *cluster) distantCatchUp(ctx context.Context, name string, bytes int64) error {
	topic, err := c.createTopic(ctx, []int32{1})
	if err != nil {
		return err
	}
	var acked atomic.Int64
	if err := c.flood(ctx, topic, &acked, func() bool { return acked.Load() >= bytes }); err != nil {
		return err
	}

	began := time.Now()
	if err := c.reassign(ctx, topic, 1, []int32{1, 2}); err != nil {
		return fmt.Errorf("add a replica: %w", err)
	}
	if err := c.awaitISR(ctx, topic, 2); err != nil {
		return err
	}
	c.report(name+"a new replica catches up, MB/s", float64(acked.Load())/1e6/time.Since(began).Seconds())
	return nil
}
