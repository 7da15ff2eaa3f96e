package engine

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// compressionWorkersMax limits the worker processes, whose memory is outside the broker's budgets.
	compressionWorkersMax = 4
	// workerIdleMax is how long the worker processes outlive their last job.
	workerIdleMax = 30 * time.Second
)

func newCompressionWorkers(s *Store) []worker {
	workers := make([]worker, min(max(1, s.opts.Writers/cpusPerHelper), compressionWorkersMax))
	for i := range workers {
		workers[i].store = s
	}
	return workers
}

func (c *compressor) stopWorkers() {
	for i := range c.workers {
		c.workers[i].stop()
	}
}

// runJobs shares the jobs among the workers, and reports whether any has succeeded.
func (c *compressor) runJobs(jobs []dueShard) bool {
	// Each job checks the room for itself alone, so several run only if there is room for all their inputs.
	largest := int64(1)
	for i := range jobs {
		largest = max(largest, jobs[i].input().diskBytes())
	}
	spare, _ := c.store.LastSpace()
	workers := min(len(c.workers), len(jobs), int(max(spare/largest, 1)))

	var next atomic.Int64
	var succeeded atomic.Bool
	var running sync.WaitGroup
	for i := range workers {
		running.Go(func() {
			for j := next.Add(1) - 1; j < int64(len(jobs)) && c.usable(); j = next.Add(1) - 1 {
				if err := c.compress(&c.workers[i], &jobs[j]); err != nil {
					c.reportFailure(jobs[j].shard, err)
				} else {
					succeeded.Store(true)
				}
			}
		})
	}
	running.Wait()
	c.worked = time.Now()
	return succeeded.Load()
}

// pause lets a job wait for the disk time that clients leave. It ends one that is no longer wanted, that has become urgent, or that has
// used up the room.
func (c *compressor) pause(w *worker, sh *Shard, bytes int64) error {
	store := c.store
	becameUrgent := !w.urgent && c.urgent()
	if !c.usable() || becameUrgent || sh.compression.paused.Load() > 0 || sh.config.Load().CompressAfter < 0 {
		return errCompactionStopped
	}
	if !w.urgent {
		store.GiveWay(bytes)
	}

	if store.space.scarce() {
		if free, err := store.fs.Free(store.opts.Dir); err == nil && free < c.freeBytesMin() {
			return fmt.Errorf("there is no room for the compressed copy: %w", errSpaceLow)
		}
	}
	return nil
}
