package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/bench"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	mixedLoad = "mixed load"
	// In the mixed load, the quiet clients begin first, and the others follow after mixedLead.
	mixedLead = time.Second
	mixedTime = 8 * time.Second

	mixedPartitions = 32
)

// clientClass is producers of one kind. Each has one request on its way, with acks=all.
type clientClass struct {
	name                      string
	clients, batches, records int           // Each batch of a request is for another partition.
	pause                     time.Duration // between an answer and the next request
	reconnects                bool          // for each request
	expansion                 int           // If set, its batches are in zstd and shrink by about this factor.
}

// mixedClasses are kinds of client that a scheduler can starve, or that can make it starve the others.
func mixedClasses() []clientClass {
	return []clientClass{
		{name: "20 quiet producers of 1 KB", clients: 20, batches: 1, records: 1, pause: 100 * time.Millisecond},
		{name: "1,000 senders of 4 KB", clients: 1000, batches: 1, records: 4},
		{name: "200 jobs that connect for 100 KB", clients: 200, batches: 1, records: 100, reconnects: true},
		{name: "20 senders of 900 KB", clients: 20, batches: 1, records: 900},
		{name: "8 senders of 3 MB in zstd", clients: 8, batches: mixedPartitions, records: 100, expansion: 10},
	}
}

// classResult is what the clients of a class have met.
type classResult struct {
	mu     sync.Mutex
	waits  []time.Duration
	inTime int // the answers that came before the end
}

func (r *classResult) add(began, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits = append(r.waits, time.Since(began))
	if time.Now().Before(end) {
		r.inTime++
	}
}

// measureMixed reports the waits of each class of client, all of which saturate one leader.
func (c *cluster) measureMixed(ctx context.Context) error {
	results, err := c.runMixed(ctx)
	if err != nil {
		return err
	}

	total := 0
	for i, class := range mixedClasses() {
		waits := results[i].waits
		slices.Sort(waits)
		c.reportPaired(mixedLoad+": "+class.name+", median wait, ms", 1000*waits[len(waits)/2].Seconds())
		c.reportPaired(mixedLoad+": "+class.name+", longest wait, ms", 1000*waits[len(waits)-1].Seconds())
		total += results[i].inTime * class.batches * class.records * recordBytes
	}
	c.reportPaired(mixedLoad+": MB/s", float64(total)/1e6/mixedTime.Seconds())
	return nil
}

// warmForMixed repeats the mixed load until Kafka is warm.
func (c *cluster) warmForMixed(ctx context.Context) error {
	return c.untilWarm(func() (bench.JVMTime, error) {
		before := bench.ReadJVMTime(c.pids()...)
		_, err := c.runMixed(ctx)
		return bench.ReadJVMTime(c.pids()...).Minus(before), err
	})
}

// runMixed gives each class a topic of its own, and waits for the answers that are due at the end.
func (c *cluster) runMixed(ctx context.Context) (results []classResult, err error) {
	classes := mixedClasses()
	topics := make([]string, len(classes))
	for i := range classes {
		if topics[i], err = c.createTopic(ctx, slices.Repeat([][]int32{ledBy(1)}, mixedPartitions)...); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, c.deleteTopic(ctx, topics[i])) }()
	}

	results = make([]classResult, len(classes))
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var clients sync.WaitGroup
	end := time.Now().Add(mixedLead + mixedTime)
	for i, class := range classes {
		frames, err := class.frames(topics[i], c.sample)
		if err != nil {
			return nil, err
		}
		for client := range class.clients {
			clients.Go(func() {
				if err := class.produce(running, c.node(1).Address, frames[client%len(frames)], end, &results[i]); err != nil {
					fail(err)
				}
			})
		}
	}
	clients.Wait()
	return results, context.Cause(running)
}

// batch returns a batch of random values, or of a sample's. Those are in lz4, unless the class is one of zstd.
func (class clientClass) batch(sample []byte) ([]byte, error) {
	values, codec := make([][]byte, class.records), "none"
	for i := range values {
		values[i] = make([]byte, recordBytes)
		rand.Read(values[i][:recordBytes/max(class.expansion, 1)])
	}
	if sample != nil {
		values, codec = bench.CutValues(sample, class.records, recordBytes), "lz4"
	}
	if class.expansion > 0 {
		codec = "zstd"
	}

	compress, err := bench.Compressor(codec)
	if err != nil {
		return nil, err
	}
	batch, _ := wire.AppendBatch(nil, values, time.Now().UnixMilli(), compress)
	return batch, nil
}

// frames returns requests that together write to all partitions.
func (class clientClass) frames(topic string, sample []byte) (frames [][]byte, err error) {
	batch, err := class.batch(sample)
	if err != nil {
		return nil, err
	}

	partitions := make([]int32, mixedPartitions)
	for i := range partitions {
		partitions[i] = int32(i)
	}
	for some := range slices.Chunk(partitions, class.batches) {
		frames = append(frames, wire.NewProduce(topic, some, batch, -1, requestTimeoutMs).Frame)
	}
	return frames, nil
}

// produce is one client. It sends at least one request, and a job's wait includes connecting.
func (class clientClass) produce(ctx context.Context, address string, frame []byte, end time.Time, result *classResult) (err error) {
	var conn *wire.Conn
	if !class.reconnects {
		if conn, err = wire.Dial(ctx, address); err != nil {
			return err
		}
		defer conn.Close()
	}
	if class.pause == 0 {
		sleep.For(ctx, time.Until(end.Add(-mixedTime)))
	}

	for more := true; more; more = sleep.For(ctx, class.pause) && time.Now().Before(end) {
		began := time.Now()
		if class.reconnects {
			err = produceOnce(ctx, address, frame)
		} else {
			err = produceFrame(conn, frame)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", class.name, err)
		}
		result.add(began, end)
	}
	return ctx.Err()
}

// produceOnce is produceFrame on a connection of its own.
func produceOnce(ctx context.Context, address string, frame []byte) error {
	ctx, closeConn := context.WithCancel(ctx)
	defer closeConn()
	conn, err := wire.Dial(ctx, address)
	if err != nil {
		return err
	}
	return produceFrame(conn, frame)
}
