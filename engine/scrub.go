package engine

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/internal/logs"
)

// Invariants of the scrubber:
//
//   - It reads fsynced bytes from the device, because the page cache may still hold what the disk has lost.
//   - Clients come before its schedule: it pauses in proportion to its reads, and for as long as the disk is slow.
//   - Its saved state is only a hint (scrub_state.go), so it needs no fsync.

const (
	// scrubFirstDelay keeps the first pass over a directory away from the load of a start.
	scrubFirstDelay = 10 * time.Minute
	// scrubRateMin, in bytes per second, lets a small directory finish early at no noticeable cost.
	scrubRateMin   = 1 << 20
	scrubSaveEvery = 30 * time.Second
	scrubRetry     = time.Second
)

var errScrubStopped = errors.New("the scrubber was stopped")

// ScrubStatus is the progress of a directory's scrubber.
type ScrubStatus struct {
	PeriodSeconds float64 `json:"period_seconds"` // 0 if the scrubber is off
	Running       bool    `json:"running"`
	Progress      float64 `json:"progress"` // of the pass that is running, from 0 to 1
	// AgeSeconds is the longest time for which a stored byte may have gone without verification.
	AgeSeconds float64 `json:"age_seconds"`
	Passes     int64   `json:"passes"` // completed, also in earlier runs
	// DamagedTables are files of the index store or of Options.ScrubbedStores, relative to the directory.
	DamagedTables []string `json:"damaged_tables,omitempty"`
}

// scrubber is the goroutine that verifies every segment and table against the device. A pass begins every half period and is paced to end
// within that time, so no byte waits longer than a period, wherever it lies in two successive passes.
type scrubber struct {
	store        *Store
	stop         chan struct{}
	reconfigured chan struct{}
	opened       int64 // the time at which the store was opened, in milliseconds

	io      backgroundIO
	owed    time.Duration // the rest that is due
	saved   time.Time
	unsaved bool
	passLog logs.Limiter

	mu    sync.Mutex
	state scrubState // only the goroutine changes it
	left  int64      // bytes that the pass has yet to verify
}

func newScrubber(s *Store) *scrubber {
	now := s.nowMillis()
	return &scrubber{
		store:        s,
		io:           backgroundIO{store: s},
		stop:         make(chan struct{}),
		reconfigured: make(chan struct{}, 1),
		opened:       now,
		state:        scrubState{Since: now},
	}
}

// ScrubStatus returns the progress of the scrubber. It does not block.
func (s *Store) ScrubStatus() ScrubStatus {
	c := s.scrubber
	c.mu.Lock()
	defer c.mu.Unlock()

	status := ScrubStatus{
		PeriodSeconds: c.period().Seconds(),
		Running:       c.state.Running && c.period() > 0,
		Passes:        c.state.Passes,
		AgeSeconds:    max(float64(s.nowMillis()-c.state.Since)/1000, 0),
		DamagedTables: c.state.Tables,
	}
	if status.Running {
		status.Progress = float64(c.state.Bytes) / float64(max(c.state.Bytes+c.left, 1))
	}
	return status
}

func (c *scrubber) period() time.Duration { return c.store.upkeep.Load().ScrubPeriod }

// change calls f with c.mu held, and marks the state as unsaved.
func (c *scrubber) change(f func(*scrubState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.state)
	c.unsaved = true
}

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

// untilDue returns how long there is nothing to do.
func (c *scrubber) untilDue() time.Duration {
	half := c.period() / 2
	if half <= 0 || c.store.Failed() != nil {
		return time.Hour
	}

	due := c.state.Began + half.Milliseconds()
	if c.state.Began == 0 {
		due = c.opened + min(half, scrubFirstDelay).Milliseconds()
	}
	wait := time.Duration(due-c.store.nowMillis()) * time.Millisecond
	if c.state.Running || wait > half { // A wait above half a period means that the clock was wrong.
		return 0
	}
	return wait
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
	if !c.state.Running {
		c.change(func(s *scrubState) {
			s.Running = true
			s.Began = c.store.nowMillis()
			s.Bytes = 0
			s.At = scrubPlace{}
		})
	}

	from, _ := ondisk.ParseShardName(c.state.At.Shard)
	shards := slices.DeleteFunc(c.store.all(), func(sh *Shard) bool { return ondisk.CompareShardIDs(sh.id, from) < 0 })
	slices.SortFunc(shards, func(a, b *Shard) int { return ondisk.CompareShardIDs(a.id, b.id) })

	var left int64
	ends := make([]int64, len(shards))
	for i, sh := range shards { // What is appended from now on belongs to the next pass.
		left += sh.reader.Behind(c.offsetIn(sh))
		ends[i] = sh.logEnd.Load()
	}
	c.change(func(*scrubState) { c.left = left })

	for i, sh := range shards {
		if err := c.scrubShard(sh, ends[i]); err != nil {
			return err
		}
	}
	if err := c.scrubTables(); err != nil {
		return err
	}

	c.change(func(s *scrubState) {
		s.Running = false
		s.Since = s.Began
		s.Passes++
		s.At = scrubPlace{}
	})
	if suppressed, ok := c.passLog.Allow(time.Now(), scrubFirstDelay); ok {
		c.store.log.Info("data directory is scrubbed", "dir", c.store.opts.Dir, "bytes", c.state.Bytes,
			"took_ms", c.store.nowMillis()-c.state.Began, "damaged_partitions", len(c.store.Damaged()), "suppressed", suppressed)
	}
	c.save()
	return nil
}

// offsetIn returns the offset at which the pass begins or resumes in a shard.
func (c *scrubber) offsetIn(sh *Shard) int64 {
	if c.state.At.Shard == sh.id.String() {
		return c.state.At.Offset
	}
	return 0
}

// scrubShard verifies a shard's segments, from where the pass stands to the one that reaches the offset end. If a segment leaves the
// log meanwhile, it sleeps briefly and goes on with the new list. A deleted or quarantined shard is skipped.
func (c *scrubber) scrubShard(sh *Shard, end int64) error {
	offset := c.offsetIn(sh)
	c.change(func(s *scrubState) { s.At = scrubPlace{Shard: sh.id.String(), Offset: offset} })

	for sh.unusable() == nil && c.state.At.Offset < end {
		list := sh.list.Load()
		i := list.find(c.state.At.Offset)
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
	offset := c.state.At.Offset
	if offset <= s.base {
		c.scrubHeader(s, file)
	}

	scan := s.scanFrom(file, offset)
	for scan.More() {
		e, _, err := s.step(scan)
		if err != nil {
			return err
		}
		c.change(func(state *scrubState) {
			size := e.To - e.From
			state.At.Offset = max(offset, e.End)
			state.Bytes += size
			c.left = max(c.left-size, 0)
		})
		if err := c.rest(); err != nil {
			return err
		}
	}

	c.change(func(state *scrubState) { state.At.Offset = max(offset, scan.End) })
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

// timeFor returns how long the pass may spend on so many bytes. A tenth of its time is kept in reserve.
func (c *scrubber) timeFor(bytes int64) time.Duration {
	budget := c.period() / 20 * 9 // nine tenths of half a period
	elapsed := time.Duration(c.store.nowMillis()-c.state.Began) * time.Millisecond
	nanosPerByte := float64(budget-elapsed) / float64(max(c.left, 1))
	return time.Duration(float64(bytes) * min(nanosPerByte, float64(time.Second)/scrubRateMin))
}

// rest paces the pass, and holds it while clients wait for the disk. It also saves the progress every scrubSaveEvery, and returns
// errScrubStopped once the scrubber is stopped or turned off.
func (c *scrubber) rest() error {
	if bytes, took := c.io.spent(); bytes > 0 {
		c.store.metrics.ScrubbedBytes.Add(bytes)
		c.owed += max(c.timeFor(bytes)-took, restFactor*took)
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
