package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/journal"
	"millrace/engine/model"
	"millrace/engine/rewrite/worker"
	"millrace/internal/logs"
)

// Invariants of compression:
//
//   - A compressed segment has the same records in the same appends as those that it replaces. Each unpacked append is compared with its
//     batch, and each chunk is decoded and compared, before it is written.
//   - Unpacking changes lengths and positions. So those mean nothing outside their segment: generations and replicas share only offsets.
//   - Nothing is unpacked unless that saves a fifth of a chunk (package unpacking).
//   - segment.bytes and compaction count arrivedBytes, which compression leaves as they are. Room and retention.bytes count diskBytes.
//   - The plain file goes only after the chunks are durable and the index store has recorded them (swapIn).
//   - Until then the chunks that extend a file lie at or above the plain segment's base offset, and so are not part of the log.
//   - Compaction and moves come first, and never wait for it.

const (
	// The compressor looks for work this many times within the lowest age of any topic, but within these bounds. It also rests for
	// planningRestFactor times as long as a look has taken, which matters with many partitions.
	looksPerAge        = 8
	lookIntervalMin    = 50 * time.Millisecond
	lookIntervalMax    = 10 * time.Second
	planningRestFactor = 100

	// roundBytes is the input from which a round takes no further shard, so that it soon plans again. jobBytesMin is what any job counts
	// for, because of its fsyncs.
	roundBytes  = 1 << 30
	jobBytesMin = 4 << 20
	// roundRollsMax lets the segments of many partitions be compressed while others are still to be sealed.
	roundRollsMax = 256
	// roundRevisitsMax limits the compressed segments that a round samples or unpacks, since young ones become due meanwhile.
	roundRevisitsMax = 32
	// compressionRetry is how long a shard is left alone after a failure.
	compressionRetry = 10 * time.Second
	// lagWarning is the wait from which the compressor says that it cannot keep up, if more is waiting than before.
	lagWarning = 10 * time.Minute
	// chunkReceiversMax limits the calls of AppendChunks that decode and write at once.
	chunkReceiversMax = 4
)

// compressor is the goroutine that compresses old records. In each round it plans all shards, seals the active segments that are due, and
// has workers compress one segment of each shard that has any waiting. The workers have the lowest priority, unless it is urgent.
type compressor struct {
	store     *Store
	stop      chan struct{}
	wake      chan struct{}
	receivers chan struct{} // a semaphore for AppendChunks
	enabled   atomic.Bool
	barred    atomic.Bool  // see barEarlierReleases
	pending   atomic.Int64 // the plain bytes of all shards that will be compressed, as of the last plan

	team          *worker.Team
	sampler       sampler
	warnings      logs.Limiter
	checkWarnings logs.Limiter

	lagWarned     time.Time
	waitingBefore int64 // at that time
}

func newCompressor(s *Store) *compressor {
	c := &compressor{store: s, stop: make(chan struct{}), wake: make(chan struct{}, 1), receivers: make(chan struct{}, chunkReceiversMax)}
	c.enabled.Store(!s.opts.manualCompression)
	c.team = worker.NewTeam(s.opts.Workers, &s.workerDir, c, c.stop)
	return c
}

// barEarlierReleases precedes the first compressed segment of a run. It blocks.
func (s *Store) barEarlierReleases() error {
	if s.compressor.barred.Load() {
		return nil
	}
	if err := journal.BarEarlierReleases(s.fs, s.opts.Dir); err != nil {
		return fmt.Errorf("mark %s as compressed: %w: %w", s.opts.Dir, ErrStorage, err)
	}
	s.compressor.barred.Store(true)
	return nil
}

func (c *compressor) run() {
	defer c.team.StopWorkers()
	timer := time.NewTimer(lookIntervalMax)
	defer timer.Stop()

	for {
		select {
		case <-c.stop:
			return
		case <-c.wake:
		case <-timer.C:
		}

		interval, pause := c.catchUp()
		c.team.StopIdle()
		timer.Reset(interval)
		rest(c.stop, pause)
	}
}

// Usable implements worker.Scheduler.
func (c *compressor) Usable() bool {
	return c.enabled.Load() && !c.store.closing.Load() && !stopped(c.stop) && c.store.Failed() == nil
}

// Urgent reports whether everything is to be compressed at once, and ahead of other work: the bytes beyond retention.bytes threaten
// the disk, or space is scarce and that would add much to it. A large disk, or one of tiered topics, may stay scarce for good.
func (c *compressor) Urgent() bool {
	const spareParts = 4
	return c.store.sizeLimiter.pressed.Load() || (c.store.space.Scarce() && c.pending.Load() >= c.SpareBytes()/spareParts)
}

// SpareBytes implements worker.Scheduler.
func (c *compressor) SpareBytes() int64 {
	spare, _ := c.store.LastSpace()
	return spare
}

// catchUp runs rounds until one finds nothing to do. It returns the time until the next look, and how much of it no wake may shorten.
func (c *compressor) catchUp() (interval, pause time.Duration) {
	defer c.team.Finish()
	interval = lookIntervalMax
	for c.Usable() {
		c.team.StopIdle()
		c.store.opts.Chunks.expire()
		began := time.Now()
		wasUrgent := c.Urgent()
		due, revisits, age := c.plan()
		pause = min(max(planningRestFactor*time.Since(began), lookIntervalMin), lookIntervalMax)
		interval = min(max(age/looksPerAge, pause), lookIntervalMax)
		progress := c.round(due) || c.round(revisits)
		if !progress && (wasUrgent || !c.Urgent()) {
			break
		}
	}
	return interval, pause
}

// dueShard is a shard that has something to seal or to compress.
type dueShard struct {
	compressplan.Plan
	shard    *Shard
	segments []*segment
}

// input returns the segment to be sealed or compressed.
func (d *dueShard) input() *segment {
	if d.Roll {
		return d.segments[len(d.segments)-1]
	}
	return d.segments[d.Next]
}

// plan returns the shards that are due, those that have waited longest first, and the lowest age of any shard. While space is scarce the
// smallest come first, since they need the least room to free some. revisits are some shards whose input is a compressed segment.
func (c *compressor) plan() (due, revisits []dueShard, age time.Duration) {
	store := c.store
	now := store.nowMillis()
	age = time.Hour
	var pending, waiting, lag int64
	var described compressplan.Log
	for _, sh := range store.all() {
		after := sh.config.Load().CompressAfter
		if after < 0 || sh.unusable() != nil {
			continue
		}
		age = min(age, after)

		segments := sh.list.Load().segments
		sh.describeForCompression(&described, segments, now)
		p := described.Plan()
		pending += p.PendingBytes
		waiting += p.WaitingBytes
		lag = max(lag, now-p.DueSince)
		if (p.Roll || p.Next >= 0) && sh.compression.mayRun() {
			due = append(due, dueShard{Plan: p, shard: sh, segments: segments})
		}
		if p.Revisit >= 0 && len(revisits) < roundRevisitsMax && sh.compression.mayRun() {
			revisits = append(revisits, dueShard{Plan: compressplan.Plan{Next: p.Revisit}, shard: sh, segments: segments})
		}
	}

	c.pending.Store(pending)
	store.metrics.CompressionWaitingBytes.Store(waiting)
	store.metrics.CompressionLagMillis.Store(lag)
	c.warnIfBehind(waiting, time.Duration(lag)*time.Millisecond)

	scarce := store.space.Scarce()
	slices.SortFunc(due, func(a, b dueShard) int {
		if scarce {
			return cmp.Compare(a.input().diskBytes(), b.input().diskBytes())
		}
		return cmp.Compare(a.DueSince, b.DueSince)
	})
	return due, revisits, age
}

// warnIfBehind compares what is waiting every lagWarning. The history of an upgrade has waited long too, but it gets less.
func (c *compressor) warnIfBehind(waiting int64, lag time.Duration) {
	if time.Since(c.lagWarned) < lagWarning {
		return
	}
	if lag >= lagWarning && waiting > c.waitingBefore && !c.lagWarned.IsZero() {
		c.store.log.Warn("compression cannot keep up, and the disk fills faster: add CPU or nodes, or shorten retention",
			"dir", c.store.opts.Dir, "waiting_bytes", waiting, "lag_ms", lag.Milliseconds(), "spare_bytes", c.SpareBytes())
	}
	c.lagWarned = time.Now()
	c.waitingBefore = waiting
}

// round seals what is due and starts its jobs, and reports whether anything came of it or may yet.
func (c *compressor) round(due []dueShard) (progress bool) {
	var jobs []dueShard
	var bytes int64
	rolls := 0
	for _, d := range due {
		switch {
		case !c.Usable():
			return false
		case c.team.Has(d.shard.id):
		case (d.Roll && rolls == roundRollsMax) || (!d.Roll && bytes >= roundBytes):
		case !c.sampler.shrinks(d.input()):
			progress = progress || d.input().doesNotShrink()
		case d.Roll:
			rolls++
			c.rest(c.store.io.Step(0 /* files */, d.shard.rollAndWait))
			progress = progress || d.input().sealed.Load()
		default:
			jobs = append(jobs, d)
			bytes += max(d.input().unpackedBytes(), jobBytesMin)
		}
	}

	for batch := range slices.Chunk(jobs, c.store.io.Batch()) {
		if err := c.record(batch); err != nil {
			c.reportFailure(batch[0].shard, err)
			break
		}
		c.startJobs(batch)
	}
	return progress || c.team.AwaitProgress(lookIntervalMax)
}

// record checkpoints the shards whose input is not recorded as sealed yet. Recovery then begins behind it, and needs none of its appends.
func (c *compressor) record(jobs []dueShard) error {
	var unrecorded []*Shard
	for _, d := range jobs {
		if !d.input().recorded.Load() { //rule: a checkpoint lies behind what is compressed; off: false
			unrecorded = append(unrecorded, d.shard)
		}
	}

	err := errors.Join(c.store.markUnclean(), c.store.barEarlierReleases())
	if err == nil && len(unrecorded) > 0 && c.Usable() {
		c.rest(c.store.io.Step(len(unrecorded), func() { err = c.store.checkpointer.checkpointAll(unrecorded) }))
	}
	return err
}

// rest leaves the disk to producers after a step with fsyncs.
func (c *compressor) rest(d time.Duration) {
	if !c.Urgent() {
		rest(c.stop, d)
	}
}

// reportFailure logs and counts a failed job, unless it was stopped on purpose, and leaves the shard alone for a while.
func (c *compressor) reportFailure(sh *Shard, err error) {
	if errors.Is(err, errCompactionStopped) || !c.Usable() {
		return
	}

	sh.compression.retryAt.Store(new(time.Now().Add(compressionRetry)))
	c.store.metrics.CompressionErrors.Add(1)
	if suppressed, ok := c.warnings.Allow(time.Now(), logLimitInterval); ok {
		c.store.log.Warn("compression failed, and will be tried again", "shard", sh.id.String(), "topic", sh.topic(), "err", err,
			"suppressed", suppressed)
	}
}

// NoteFailedChecks counts and logs what chunkformat.Encoder.FailedChecks has returned for chunks of a shard.
func (s *Store) NoteFailedChecks(id model.ShardID, chunks int) {
	if chunks == 0 {
		return
	}
	s.metrics.CompressionFailedChecks.Add(int64(chunks))
	if suppressed, ok := s.compressor.checkWarnings.Allow(time.Now(), logLimitInterval); ok {
		s.log.Warn("chunks stay uncompressed because they did not decode to the same bytes: test this host's memory, or report a bug",
			"shard", id.String(), "chunks", chunks, "suppressed", suppressed)
	}
}
