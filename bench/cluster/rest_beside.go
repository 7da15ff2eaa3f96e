package main

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench"
	"millrace/bench/sample"
	"millrace/bench/wire"
)

// The row in this file produces while the broker compresses the same topic. A load is measured from besideLead after the first records
// have reached -age.
const (
	besideLead = 500 * time.Millisecond
	// The peak rate is that of peakProducers connections, each to a partition of its own.
	peakProducers = 4
	// peakBytesPerSecond is a guess, which only says how much memory to keep warm.
	peakBytesPerSecond = 500e6
)

// besideLoad writes to a topic, and reports its figures under a name. What it does before warmEnd does not count.
type besideLoad func(ctx context.Context, c *cluster, h *sample.History, name string, warmEnd time.Time) error

func (s *study) beside(ctx context.Context, k *contest) error {
	joined := joinCorpora(s.corpora)
	pages := bench.NewWarmPages()
	defer pages.Close()
	warmTime := min(max(s.age, time.Second), time.Minute) + besideLead
	pacedBytesPerSecond := float64(s.rate) * float64(joined.Bytes) / float64(len(joined.Records))

	var phases []phase
	for _, corpus := range []*sample.Corpus{joined, randomLike(joined)} {
		stream, err := sample.NewStream(corpus, smallBatches())
		if err != nil {
			return err
		}
		turn := func(name string, partitions int, bytesPerSecond float64, load besideLoad) phase {
			return func(c *cluster, ctx context.Context) error {
				bytes := int64(bytesPerSecond * (warmTime + s.time).Seconds())
				if err := c.checkRoom(bytes, "-time"); err != nil {
					return err
				}
				if err := pages.Hold(ctx, bytes); err != nil {
					return err
				}
				return s.produceBeside(ctx, c, stream, partitions, name+" of "+corpus.Name, warmTime, load)
			}
		}
		phases = append(phases,
			turn("beside, an equal load", 1, pacedBytesPerSecond, s.pacedLoad),
			turn("beside, the peak", peakProducers, peakBytesPerSecond, s.peakLoad))
	}
	k.alternate(ctx, "beside", phases)
	return nil
}

// produceBeside runs a load on a new topic. Its size at the end shows how far compression has kept up.
func (s *study) produceBeside(ctx context.Context, c *cluster, stream *sample.Stream, partitions int, name string, warmTime time.Duration,
	load besideLoad) error {
	h, err := c.newHistory(ctx, stream, partitions)
	if err != nil {
		return err
	}
	if _, err := c.setAge(ctx, h, s.age); err != nil {
		return err
	}
	if err := c.syncFiles(); err != nil {
		return err
	}

	before, _ := c.cpuTime() // The second reading fails too.
	if err := load(ctx, c, h, name, time.Now().Add(warmTime)); err != nil {
		return err
	}
	after, err := c.cpuTime()
	if err != nil {
		return err
	}
	files, err := c.filesOf(ctx, h)
	if err != nil {
		return err
	}
	c.reportPaired(name+": CPU, us a record", (after-before).Seconds()*1e6/float64(h.Total()))
	c.reportPaired(name+": disk at the end, bytes a record", float64(diskBytes(files...))/float64(h.Total()))

	if _, err := c.readBack(ctx, h); err != nil {
		return err
	}
	return c.deleteTopic(ctx, h.Topic)
}

// pacedLoad sends -rate records a second, one request at a time. The latency of a request that has to wait for an earlier one counts
// from the time at which it was due.
func (s *study) pacedLoad(ctx context.Context, c *cluster, h *sample.History, name string, warmEnd time.Time) error {
	conn, err := wire.Dial(ctx, c.node(1).Address)
	if err != nil {
		return err
	}
	defer conn.Close()

	var latencies []time.Duration
	var request []byte
	for began := time.Now(); latencies == nil || time.Since(warmEnd) < s.time; {
		due := began.Add(time.Duration(h.Ends[0]) * time.Second / time.Duration(s.rate))
		request = h.AppendNext(request[:0], 0)
		if early := time.Until(due); early > 0 {
			// Go's timers would round up to a millisecond. After a signal, the request is a little early.
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(early))), nil)
			due = time.Now()
		}
		if err := produceFrame(conn, request); err != nil {
			return err
		}
		if now := time.Now(); now.After(warmEnd) {
			latencies = append(latencies, now.Sub(due))
		}
	}

	slices.Sort(latencies)
	for i, quantile := range []float64{0.5, 0.99, 0.999} {
		c.reportPaired(name+": "+percentiles()[i]+", ms", latencies[int(quantile*float64(len(latencies)-1))].Seconds()*1000)
	}
	return nil
}

func (s *study) peakLoad(ctx context.Context, c *cluster, h *sample.History, name string, warmEnd time.Time) error {
	flood := func(end time.Time) error {
		return inParallel(peakProducers, func(partition int) error {
			conn, err := wire.Dial(ctx, c.node(1).Address)
			if err != nil {
				return err
			}
			defer conn.Close()
			return h.Write(conn, func() (int32, bool) { return int32(partition), time.Now().Before(end) })
		})
	}
	if err := flood(warmEnd); err != nil {
		return err
	}

	before := h.Total()
	began := time.Now()
	if err := flood(began.Add(s.time)); err != nil {
		return err
	}
	c.reportPaired(name+": records/s", float64(h.Total()-before)/time.Since(began).Seconds())
	return nil
}
