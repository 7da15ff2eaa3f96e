package engine

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/scrubplan"
	"millrace/internal/logs"
)

// Invariants of the scrubber:
//
//   - It reads fsynced bytes from the device, because the page cache may still hold what the disk has lost.
//   - Clients come before its schedule: it pauses in proportion to its reads, and for as long as the disk is slow.
//   - Its saved state is only a hint (package scrubplan), so it needs no fsync.

const (
	scrubLogEvery  = 10 * time.Minute
	scrubSaveEvery = 30 * time.Second
	scrubRetry     = time.Second
)

var errScrubStopped = errors.New("the scrubber was stopped")

// ScrubStatus is the progress of a directory's scrubber.
type ScrubStatus = scrubplan.Status

// scrubber is the goroutine that verifies every segment and table against the device, as its plan prescribes.
type scrubber struct {
	store        *Store
	plan         *scrubplan.Plan
	stop         chan struct{}
	reconfigured chan struct{}

	io      backgroundIO
	owed    time.Duration // the rest that is due
	saved   time.Time
	passLog logs.Limiter
}

func newScrubber(s *Store) *scrubber {
	return &scrubber{
		store:        s,
		plan:         scrubplan.New(s.fs, s.opts.Dir, s.nowMillis()),
		io:           backgroundIO{store: s},
		stop:         make(chan struct{}),
		reconfigured: make(chan struct{}, 1),
	}
}

// ScrubStatus returns the progress of the scrubber. It does not block.
func (s *Store) ScrubStatus() ScrubStatus {
	return s.scrubber.plan.Status(s.nowMillis(), s.scrubber.period())
}

func (c *scrubber) period() time.Duration { return c.store.upkeep.Load().ScrubPeriod }

// run resumes from the saved state, and runs each pass when it is due. An interrupted pass continues where it ended.
func (c *scrubber) run() {
	c.load()
	defer c.save()

	for !stopped(c.stop) {
		c.recheckTables()
		if wait := c.untilDue(); wait > 0 {
			c.sleep(min(wait, time.Hour))
			continue
		}

		if err := c.pass(); err != nil {
			c.sleep(scrubRetry)
		} else {
			c.sleep(restMin) // However short the period is, the passes over an empty directory must not spin.
		}
	}
}

// untilDue returns how long there is nothing to do. A scrubber that is off does not read the store's clock.
func (c *scrubber) untilDue() time.Duration {
	if c.period() <= 0 || c.store.Failed() != nil {
		return time.Hour
	}
	return c.plan.UntilDue(c.store.nowMillis(), c.period())
}

// sleep waits for d. It returns early for a stop, for new settings, and after saving a change of the known damage.
func (c *scrubber) sleep(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.stop:
	case <-c.reconfigured:
	case <-c.store.locator.changed:
		c.save()
	}
}

// pass verifies the shards in the order of their ids, from where the last call ended. It then verifies the Pebble tables, and saves the
// state. Damage is recorded, and is not an error.
func (c *scrubber) pass() error {
	defer c.io.Close()
	c.plan.Begin(c.store.nowMillis())

	from, _ := ondisk.ParseShardName(c.plan.At().Shard)
	shards := slices.DeleteFunc(c.store.all(), func(sh *Shard) bool { return ondisk.CompareShardIDs(sh.id, from) < 0 })
	slices.SortFunc(shards, func(a, b *Shard) int { return ondisk.CompareShardIDs(a.id, b.id) })

	var left int64
	ends := make([]int64, len(shards))
	for i, sh := range shards { // What is appended from now on belongs to the next pass.
		left += sh.reader.Behind(c.plan.OffsetIn(sh.id.String()))
		ends[i] = sh.logEnd.Load()
	}
	c.plan.SetLeft(left)

	for i, sh := range shards {
		if err := c.scrubShard(sh, ends[i]); err != nil {
			return err
		}
	}
	if err := c.scrubTables(); err != nil {
		return err
	}

	began, verified := c.plan.End()
	if suppressed, ok := c.passLog.Allow(time.Now(), scrubLogEvery); ok {
		c.store.log.Info("data directory is scrubbed", "dir", c.store.opts.Dir, "bytes", verified,
			"took_ms", c.store.nowMillis()-began, "damaged_partitions", len(c.store.Damaged()), "suppressed", suppressed)
	}
	c.save()
	return nil
}

// scrubShard verifies a shard's segments, from where the pass stands to the one that reaches the offset end. If a segment leaves the
// log meanwhile, it sleeps briefly and goes on with the new list. A deleted or quarantined shard is skipped.
func (c *scrubber) scrubShard(sh *Shard, end int64) error {
	c.plan.Enter(sh.id.String())

	for sh.unusable() == nil && c.plan.At().Offset < end {
		list := sh.list.Load()
		i := list.find(c.plan.At().Offset)
		if i == len(list.segments) {
			break
		}

		s := list.segments[i]
		err := c.io.fromDevice(s, func(file io.ReaderAt) error { return c.scrubSegment(s, file) })
		if errors.Is(err, errLogChanged) {
			c.sleep(restMin) // The segment list is updated just after the segment has changed.
		} else if err != nil {
			return err
		}
	}
	return nil
}

// scrubSegment verifies a segment from the current offset of the pass on. Each step of the scan records the damage that it meets. It
// sleeps between steps to pace the pass, and rewrites a damaged segment header.
func (c *scrubber) scrubSegment(s *segment, file io.ReaderAt) error {
	offset := c.plan.At().Offset
	if offset <= s.base {
		c.scrubHeader(s, file)
	}

	scan := s.scanFrom(file, offset)
	for scan.More() {
		e, _, err := s.step(scan)
		if err != nil {
			return err
		}
		c.plan.Verified(max(offset, e.End), e.To-e.From)
		if err := c.rest(); err != nil {
			return err
		}
	}

	c.plan.Verified(max(offset, scan.End), 0 /* bytes */)
	return nil
}

// scrubHeader rewrites a damaged segment header. Recovery needs the header only once the index store is lost, and by then nothing
// could restore it.
func (c *scrubber) scrubHeader(s *segment, file io.ReaderAt) {
	want := segmentHeaderOf(s.shard.id, new(s.meta()))
	got := make([]byte, ondisk.SegmentHeaderSize)
	if _, err := file.ReadAt(got, 0); err != nil || bytes.Equal(got, want) {
		return // A file without a whole header is repaired with its records. A header alone would pass for a gap segment.
	}
	if err := new(ondisk.SegmentHeader).Parse(got); err == nil || errors.Is(err, model.ErrVersion) {
		return
	}

	c.store.metrics.DamageFound.Add(1)
	err := s.shard.overwriteAt(s, want, 0)
	if err == nil {
		c.store.metrics.DamageRepaired.Add(1)
	}
	c.store.warnDamage("segment header is damaged, and is written again", s, "err", err)
}

// rest paces the pass, and holds it while clients wait for the disk. It also saves the progress every scrubSaveEvery, and returns
// errScrubStopped once the scrubber is stopped or turned off.
func (c *scrubber) rest() error {
	if bytes, took := c.io.spent(); bytes > 0 {
		c.store.metrics.ScrubbedBytes.Add(bytes)
		c.owed += max(c.plan.TimeFor(bytes, c.store.nowMillis(), c.period())-took, restFactor*took)
	}
	if c.owed < restMin {
		return nil
	}

	c.sleep(c.owed)
	c.owed = 0
	for c.store.Slow() && !stopped(c.stop) {
		c.sleep(scrubRetry)
	}

	if time.Since(c.saved) >= scrubSaveEvery {
		c.save()
	}
	if stopped(c.stop) || c.period() <= 0 {
		return errScrubStopped
	}
	return nil
}
