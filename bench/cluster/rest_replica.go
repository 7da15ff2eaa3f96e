package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"millrace/bench/sample"
	"millrace/internal/sleep"
)

// The row in this file gives the second of three nodes a replica of topics that only the first has, and not in its page cache.
const (
	replicaTimeFigure = "a new replica, s until it is in sync"
	replicaRoomFigure = "a new replica, its peak room over the source's"
)

func (s *study) newReplica(ctx context.Context, k *contest) error {
	k.each(ctx, "replica", rowTimeout, func(c *cluster, ctx context.Context) error {
		if err := c.startAtRest(ctx, false); err != nil {
			return err
		}
		if err := s.copyReplica(ctx, c); err != nil {
			return err
		}
		c.stop()
		return nil
	})
	return nil
}

func (s *study) copyReplica(ctx context.Context, c *cluster) error {
	if err := s.checkRoomFor(c, len(s.corpora)); err != nil {
		return err
	}
	emptySource, emptyTarget := diskBytes(c.dataDir(1)), diskBytes(c.dataDir(2))
	var all []*sample.History
	for _, corpus := range s.corpora {
		h, err := s.writeCorpus(ctx, c, corpus, smallBatches(), s.topicBytes())
		if err != nil {
			return err
		}
		all = append(all, h)
	}
	if err := s.compress(ctx, c, "replica", all...); err != nil {
		return err
	}
	source := diskBytes(c.dataDir(1)) - emptySource
	if err := c.restart(ctx, all); err != nil {
		return err
	}
	if err := c.chill(); err != nil {
		return err
	}

	peakBytes := watchPeak(ctx, c.dataDir(2))
	defer peakBytes()
	began := time.Now()
	if err := c.move(ctx, all, 1, 2); err != nil {
		return err
	}
	c.reportPaired(replicaTimeFigure, time.Since(began).Seconds())
	if err := c.unlimit(); err != nil {
		return err
	}
	if _, err := c.watchDisk(ctx, 2, stillTime, func(int64) bool { return true }); err != nil {
		return err
	}

	peak := peakBytes() - emptyTarget
	c.reportPaired(replicaRoomFigure, float64(peak)/float64(source))
	c.report("a new replica, MB: the source", float64(source)/1e6)
	c.report("a new replica, MB: its peak", float64(peak)/1e6)
	c.report("a new replica, MB: settled", float64(diskBytes(c.dataDir(2))-emptyTarget)/1e6)

	// Without the source, what is read back is the copy.
	if err := c.move(ctx, all, 2); err != nil {
		return err
	}
	for _, h := range all {
		if _, err := c.readBack(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

// move gives topics of one partition other replicas, and waits until just those are in sync.
func (c *cluster) move(ctx context.Context, histories []*sample.History, replicas ...int32) error {
	for _, h := range histories {
		if err := c.reassign(ctx, h.Topic, 1, replicas); err != nil {
			return fmt.Errorf("move %s to the nodes %v: %w", h.Topic, replicas, err)
		}
	}
	for _, h := range histories {
		if err := c.awaitISR(ctx, h.Topic, len(replicas)); err != nil {
			return err
		}
	}
	return nil
}

// watchPeak samples the size of a directory until the returned function is first called, which gives the largest.
func watchPeak(ctx context.Context, dir string) func() int64 {
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	var peak int64
	watching.Go(func() {
		for sleep.For(ctx, pollEvery) {
			peak = max(peak, diskBytes(dir))
		}
	})
	return func() int64 {
		stop()
		watching.Wait()
		return peak
	}
}
