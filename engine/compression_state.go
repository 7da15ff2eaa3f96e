package engine

import (
	"math"
	"sync/atomic"
	"time"

	"millrace/engine/compressplan"
	"millrace/engine/ondisk"
)

// compressionState is what a shard keeps for the compressor. None of it is stored.
type compressionState struct {
	hurryBelow   atomic.Int64 // see CompressSoon
	paused       atomic.Int32 // compactions and moves in progress
	lastPermille atomic.Int64 // the sampling.Permille of the last segment; if that has shrunk, the next needs no sample
	retryAt      atomic.Pointer[time.Time]
}

func (c *compressionState) mayRun() bool {
	at := c.retryAt.Load()
	return c.paused.Load() == 0 && (at == nil || time.Now().After(*at))
}

// pauseCompression stops the shard's compression at its next step, until the result is called. It does not block.
func (sh *Shard) pauseCompression() (resume func()) {
	sh.compression.paused.Add(1)
	return func() { sh.compression.paused.Add(-1) }
}

// CompressSoon makes the records below an offset due for compression, whatever their age. They must be committed, though the shard need
// not know that yet. It does not block.
func (sh *Shard) CompressSoon(below int64) {
	sh.compression.hurryBelow.Store(below)
	signal(sh.store.compressor.wake)
}

// compresses reports whether the shard's records are compressed when they are old.
func (sh *Shard) compresses() bool {
	return sh.store.compressor.enabled.Load() && sh.config.Load().CompressAfter >= 0
}

// settle notes that unpacking would not shrink a compressed segment, so that later runs need not sample it again. It blocks.
func (s *segment) settle() {
	sh := s.shard
	store := sh.store
	s.settled.Store(true)

	store.catalogue.Lock()
	defer store.catalogue.Unlock()
	if !s.removed.Load() && !sh.deleted.Load() && store.Failed() == nil {
		b := store.index.NewBatch()
		b.SetUnpacking(sh.id, new(s.meta()))
		_ = store.index.Commit(b, false /* sync */) // Without the note, the next run takes samples again.
	}
}

// describeForCompression fills l for a snapshot of the shard's segments, and reuses its memory. It does not block.
func (sh *Shard) describeForCompression(l *compressplan.Log, segments []*segment, now int64) {
	config := sh.config.Load()
	limited := config.CleanupDelete && config.RetentionBytes > 0
	*l = compressplan.Log{
		Config:     config,
		OverLimit:  limited && (&segmentList{segments: segments}).diskBytes() > config.RetentionBytes,
		ChunkBytes: int64(sh.store.opts.ChunkBytes),
		Segments:   l.Segments[:0],
		LogStart:   sh.logStart.Load(),
		Committed:  max(sh.highWatermark.Load(), sh.compression.hurryBelow.Load()),
		Cleaned:    sh.compaction.upTo.Load(),
		HurryBelow: sh.compression.hurryBelow.Load(),
		Now:        now,
	}
	if sh.store.compressor.Urgent() {
		l.HurryBelow = math.MaxInt64
	}

	damage := sh.Damage()
	for _, s := range segments {
		held := sh.needsCutTailOf(s)
		lost := false
		for _, d := range damage {
			if d.segment == s {
				lost = lost || d.State == DamageLost
				held = true
			}
		}
		l.Segments = append(l.Segments, compressplan.Segment{
			Base:          s.base,
			End:           s.next.Load(),
			ArrivedBytes:  s.arrivedBytes() - ondisk.SegmentHeaderSize,
			UnpackedBytes: s.unpackedBytes() - ondisk.SegmentHeaderSize,
			DiskBytes:     s.diskBytes(),
			Begun:         s.begun(),
			Written:       s.lastWritten.Load(),
			Time:          s.retentionTime(),
			Compressed:    s.compressed,
			Compacted:     s.compacted,
			MayUnpack:     s.compressed && !s.settled.Load(),
			Complete:      s.complete.Load(),
			Fixed:         lost || s.markedAsGap() || (!s.compressed && s.doesNotShrink()),
			Held:          held,
		})
	}
}

// describeSizes tells which of a snapshot of the shard's segments will shrink. It does not block.
func (sh *Shard) describeSizes(segments []*segment) *compressplan.Log {
	var described compressplan.Log
	sh.describeForCompression(&described, segments, sh.store.nowMillis())
	described.Disabled = !sh.compresses()
	described.DiskFull = sh.store.Full() && !sh.following.Load() // A full follower leaves the ISR, and can wait for its leader.
	return &described
}

// CompressionState describes what compression has yet to do with a log.
type CompressionState struct {
	PendingBytes int64 // plain bytes that will be compressed
	WaitingBytes int64 // those of them that are due
	LagMillis    int64 // for which the oldest of those have waited for a worker
}

// Compression returns the state of the log's compression. It does not block.
func (r *Reader) Compression() (state CompressionState) {
	if sh := r.shard; sh.compresses() {
		described := sh.describeSizes(r.list.Load().segments)
		p := described.Plan()
		state.PendingBytes = p.PendingBytes
		state.WaitingBytes = p.WaitingBytes
		state.LagMillis = described.Now - p.DueSince
	}
	return state
}

// firstYoung returns the index of the first of the shard's segments that compaction must leave alone: the active one, or those that were
// sealed early and would still be part of it. wantCompacted overrides that.
func (sh *Shard) firstYoung(segments []*segment, cleaned, now int64) int {
	if !sh.compresses() || sh.compaction.wanted.Load() > cleaned {
		return max(len(segments)-1, 0)
	}
	var described compressplan.Log
	sh.describeForCompression(&described, segments, now)
	return described.FirstYoung() //rule: an early roll brings no early compaction; off: max(len(segments)-1, 0)
}
