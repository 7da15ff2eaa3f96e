package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/chunkformat"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/invariant"
	"millrace/internal/sleep"
	"millrace/internal/throttle"
	"millrace/meta/cluster"
	"millrace/objstore"
	"millrace/perf"
)

// A leader uploads its records below the last stable offset as objects, and commits each to the partition's tier.

const (
	// objectBytesMax limits the total size that an object's appends have in the log, unless it has only one. The object is no larger.
	// Objects are built in memory, because a full disk must not stop the uploads that would free it.
	objectBytesMax = 64 << 20
	// growthMax limits the size of an object's appends after unpacking, as a multiple of objectBytesMax. That bounds its footer and the CPU
	// time of its upload.
	growthMax  = 8
	uploadsMax = 2
	// Uploads encode a chunk above loneChunkBytes one at a time, since that takes up to seven times its size.
	loneChunkBytes = 8 << 20
	// putAttempts is how many times an object is sent before its upload slot passes to the next partition. It is high because
	// rebuilding the object costs CPU.
	putAttempts = 12
)

// uploader is the state that the uploads of all partitions share.
type uploader struct {
	slots   chan struct{}
	staging sync.Pool  // of *staging
	lone    sync.Mutex // see loneChunkBytes

	// Service.mu guards these.
	chains      map[model.ShardID]*chainState
	urgentUntil time.Time     // until then, someone is waiting for the uploads
	smallSlots  chan struct{} // extra slots for small uploads until urgentUntil
	stopping    bool
	checkpoint  func(context.Context) error

	bucket throttle.Bucket // Limits the bytes per second of all uploads.
}

// staging holds the buffers of one upload.
type staging struct {
	writer  tierformat.Writer
	stored  engine.Stored
	appends []byte
	aborted []model.Aborted
	skipped []*localDamage // damaged ranges left out of the object
}

// objectBytesMax returns the constant objectBytesMax, or a sixteenth of the memory limit if that is less.
func (s *Service) objectBytesMax() int64 { return s.o.Config.Memory.Fit(objectBytesMax, 16) }

func (u *uploader) getStaging() *staging {
	if st, ok := u.staging.Get().(*staging); ok {
		return st
	}
	return new(staging)
}

// RunGuarded implements engine.Guarded. It copies the leased bytes to st.appends, so that what is verified is what is sent.
func (st *staging) RunGuarded() error {
	st.appends = append(st.appends[:0], st.stored.Bytes()...)
	return nil
}

func (l logView) uploads() bool { return l.config.RemoteStorage && !l.config.RemoteCopyDisabled }

// uploadFrom returns the first offset that is not uploaded.
func (l logView) uploadFrom() int64 { return max(l.tier.End, l.state.LogStart) }

// renewsLocked reports whether the next upload is a renewal. A shutdown has time only for a renewal that the pending records depend
// on: that of a foreign chain.
func (s *Service) renewsLocked(l logView) bool {
	return (s.chainStateLocked(l).renewalDue(l, time.Now()) || s.repairDueLocked(l)) && (!s.uploads.stopping || l.foreign())
}

// uploadDueLocked reports whether the partition should be uploaded now. It also tracks the leader epoch, and how long records
// have been pending.
func (s *Service) uploadDueLocked(p *partition, l logView, interval time.Duration) bool {
	if s.uploads.stopping && !s.o.Alone {
		// A stopping cluster member cannot commit uploads. startUncommitted makes its last ones.
		return false
	}

	now := time.Now()
	from := l.uploadFrom()
	if p.epoch != l.state.LeaderEpoch {
		// It is unknown how long records were pending at the previous leader, and what it left in the store.
		p.epoch = l.state.LeaderEpoch
		p.wanted = true
		p.pendingSince = time.Time{}
		p.err = nil
		p.sweepSoonLocked(2)
	}

	// A renewal, or a comparison of the chain with the log, is due even without pending records. Eviction waits for the comparison,
	// so that is also made while uploads are stopped.
	compares := l.uploads() || (l.config.RemoteStorage && !l.config.CleanupCompact)
	upkeep := (l.uploads() && s.renewsLocked(l)) || (compares && s.comparesLocked(l))
	if !l.uploads() || from >= l.state.LastStable {
		p.wanted = false
		if !l.uploads() || from >= l.state.HighWatermark {
			p.pendingSince = time.Time{}
		} else if p.pendingSince.IsZero() { // an open transaction holds them back
			p.pendingSince = now
		}
		if !upkeep {
			p.err = nil
			return false
		}
		return now.After(p.retryAt)
	}

	if p.pendingSince.IsZero() {
		p.pendingSince = now
	}
	r := l.shard.Reader()
	full := r.Behind(from)-r.Behind(l.state.LastStable) >= s.objectBytesMax()
	return now.After(p.retryAt) && (upkeep || full || p.wanted || now.Sub(p.pendingSince) >= interval)
}

// uploadAll uploads objects for as long as an upload is due. It releases its slot after each object, so that partitions take turns. After
// an error the sweeper lists the partition, since the object may have reached the store all the same.
func (s *Service) uploadAll(p *partition) {
	for slots := s.nextUpload(p, true); slots != nil; {
		select {
		case slots <- struct{}{}:
		case <-s.ctx.Done():
			return
		}
		err := s.upload(p)
		<-slots

		if err != nil {
			s.locked(func() { p.sweepSoonLocked(2) })
		}
		if !errors.Is(err, errOvertaken) {
			s.noteUpload(p, err)
		}
		slots = s.nextUpload(p, err == nil)
	}
}

// nextUpload returns the semaphore for the partition's next upload. If none is due now, or goOn is false because the last one failed,
// it returns nil and clears p.uploading, so that poll starts the next.
func (s *Service) nextUpload(p *partition, goOn bool) chan struct{} {
	l, leads := s.leading(p.id)
	if leads && goOn {
		// If compaction has changed the log, this finds out whether the chain still matches it, which can make a renewal due.
		s.compare(l)
	}

	interval := s.settings().UploadInterval
	s.mu.Lock()
	defer s.mu.Unlock()
	p.uploading = goOn && leads && s.uploadDueLocked(p, l, interval)
	p.renewing = false
	if !p.uploading {
		return nil
	}
	return s.slotsLocked(l)
}

// upload writes the next object to the store and commits it. In a renewal it writes and commits a new chain.
func (s *Service) upload(p *partition) error {
	began := time.Now()
	l, leads := s.leading(p.id)
	if !leads || !l.uploads() {
		return errOvertaken
	}
	if err := s.writable(); err != nil {
		return err
	}
	// The commit of an object makes garbage of the uncommitted ones up to its sequence, so the first upload of an epoch checks that none of
	// them is needed.
	if err := s.resolveSurplusOnce(p, l); err != nil {
		return err
	}

	var renews bool
	s.locked(func() { renews = s.renewsLocked(l) })
	if renews { // After a failure new records get their turn, until the next verification asks for the repair again.
		defer s.locked(func() { s.chainStateLocked(l).bad = nil })
	}

	// This is read before the records, so that a compaction during a renewal makes another comparison due.
	progress := l.shard.CompactionProgress()
	next, err := s.plan(p, l, renews)
	if err != nil || next.Base >= l.state.LastStable {
		return err
	}

	put, err := s.putChain(p, l, next, renews)
	chain := put.footers
	if err == nil {
		if invariant.Enabled {
			put.check(l, renews)
		}
		s.locked(func() { p.committing = true })
		defer s.locked(func() { p.committing = false })
		err = s.commitChain(p, l, chain, renews)
	} else {
		s.discard(l.id, chain) // never proposed
	}
	if err != nil {
		return err
	}

	p.receipts.revoke(next.Base, math.MaxInt64) // Any receipts of these offsets are for objects that were replaced.
	p.receipts.add(put.receipts)
	for _, f := range chain {
		s.Metrics.UploadedObjects.Add(1)
		s.Metrics.UploadedBytes.Add(f.Size)
	}
	s.noteSkipped(p, l, put.skipped)
	if renews {
		s.cache.Forget(l.key().cached())
	}

	s.locked(func() {
		if chain[len(chain)-1].End == l.state.LastStable {
			p.wanted = false
			p.pendingSince = began
		}
		if renews {
			// The new chain matches the log. The sweeper is to find the replaced objects now, and a failed verification to be repeated.
			s.chainStateLocked(l).noteComparison(progress, false)
			p.fullSweepAt = time.Time{}
			p.recheckAt = time.Time{}
		} else {
			s.chainStateLocked(l).growth = put.growth
		}
	})
	return nil
}

// plan returns the initial fields of the next object's footer: Start is the log start offset, Base the object's first offset, and
// Manifest the earlier objects. The object continues the tier at its end, even across records that the local log has lost, unless it
// is a renewal or the tier is empty.
func (s *Service) plan(p *partition, l logView, renews bool) (next tierformat.Footer, err error) {
	t := l.tier
	next = tierformat.Footer{Shard: l.id, Start: t.LogStart(l.state.LogStart)}
	next.ID = tierformat.ID{Sequence: t.Sequence + 1, LeaderEpoch: l.state.LeaderEpoch, Base: next.Start}

	if renews {
		next.Base, next.Manifest, err = s.planRenewal(p, l)
		return next, err
	}
	if !t.Holds() {
		return next, nil
	}
	if l.state.LogStart > t.End {
		s.report(p, slog.LevelError, "records are neither in the object store nor on the local disk: consumers skip their offsets",
			"offset", t.End, "next_good_offset", l.state.LogStart)
	}
	manifest, err := s.objects.manifest(s.ctx, l.id, headOf(t))
	next.Base = t.End
	next.Manifest = manifest.Next(t.Start)
	return next, err
}

// putObjects describes the objects of one upload.
type putObjects struct {
	footers  []*tierformat.Footer // after an error, of those that may have reached the store
	receipts copies.Receipts
	skipped  []*localDamage // the damaged ranges that were left out
	growth   float64        // of the last object; see chainState
}

// check states what the commit of the objects relies on, and what the evictions after it do.
func (put putObjects) check(l logView, renews bool) {
	first, head := put.footers[0], put.footers[len(put.footers)-1]
	next := first.Base
	if l.tier.Holds() && !renews {
		next = l.tier.End
	}
	for _, f := range put.footers {
		invariant.Check(f.Base == next && f.Sequence > l.tier.Sequence, "%s does not continue offset %d and sequence %d",
			f.Name(l.id), next, l.tier.Sequence)
		next = f.End
	}

	name := head.Name(l.id)
	invariant.Check(head.End <= l.state.LastStable, "%s ends at %d, above the last stable offset %d", name, head.End, l.state.LastStable)
	invariant.Check(!head.Partial && head.End >= l.tier.End, "%s ends at %d, and the tier at %d", name, head.End, l.tier.End)
	invariant.Check(l.config.CleanupCompact || put.receipts.Reach(first.Base, head.End) == head.End,
		"the offsets %d to %d of %s have only the receipts %v", first.Base, head.End-1, l.id, put.receipts)
}

// putChain uploads one object or, in a renewal, as many as it takes to reach the end of the old chain. Unless the topic is compacted, each
// is decoded before it is sent, which yields its receipts. It gives up with errOvertaken if the leadership, the tier's end or sequence, or
// the topic's uploads have changed, or if a shutdown postpones the renewal (see renewsLocked).
func (s *Service) putChain(p *partition, l logView, next tierformat.Footer, renews bool) (put putObjects, _ error) {
	st := s.uploads.getStaging()
	defer s.uploads.staging.Put(st)

	wanted := func() bool {
		// After the end of the epoch the log may also have been truncated while it was read.
		now, leads := s.leading(l.id)
		var postponed bool
		s.locked(func() { postponed = renews && s.uploads.stopping && !l.foreign() })
		return leads && now.uploads() && now.state.LeaderEpoch == l.state.LeaderEpoch && continues(now.tier, l.tier) && !postponed
	}

	for {
		object, f, err := s.build(st, l, next, renews)
		if err != nil {
			return put, err
		}
		var receipts copies.Receipts
		if !l.config.CleanupCompact { // A compacted topic is never evicted.
			if receipts, err = s.verifyBuilt(l, f, object); err != nil {
				return put, fmt.Errorf("the object is corrupt before its upload; check this host's memory: %v", err)
			}
		}

		put.footers = append(put.footers, f)
		put.skipped = append(put.skipped, st.skipped...)
		put.growth = float64(st.writer.Bytes()) / float64(max(st.writer.GivenBytes(), 1))
		stored, err := s.put(p, f.Name(l.id), object, wanted)
		if err != nil {
			return put, err
		}
		// The receipts name the stored version, so that a later listing shows whether the object is unchanged.
		stamp(receipts, stored)
		put.receipts = append(put.receipts, receipts...)

		if !f.Partial {
			return put, nil
		}
		next = following(next, f)
	}
}

// following returns the initial fields of the footer after f. last holds the initial fields of f itself.
func following(last tierformat.Footer, f *tierformat.Footer) tierformat.Footer {
	last.Sequence = f.Sequence + 1
	last.Base = f.End
	last.Manifest = f.Manifest.Next(last.Start)
	return last
}

// build builds an object in memory, from the initial fields of its footer. An object of a renewal is marked as Partial if it ends
// below the old chain. The returned bytes belong to st.
func (s *Service) build(st *staging, l logView, next tierformat.Footer, renews bool) ([]byte, *tierformat.Footer, error) {
	next.Random = rand.Uint64()
	next.Uploaded = time.Now().UnixMilli()
	st.skipped = nil
	st.writer.Unpack = s.unpacksNow(l)
	st.writer.Begin(next, s.method())
	defer func() { l.shard.Store().NoteFailedChecks(l.shard.ID(), st.writer.FailedChecks()) }()
	if err := s.fill(st, l); err != nil {
		return nil, nil, err
	}

	end := st.writer.End()
	object, f := st.writer.Finish(l.shard.ProducersBelow(end), l.shard.EpochAt(end-1), renews && end < l.tier.End)
	return object, f, nil
}

// method returns how the chunks of new objects are stored.
func (s *Service) method() chunkformat.Method {
	if !s.settings().Compress {
		return chunkformat.Plain
	}
	return chunkformat.Streams
}

// fill adds chunks until the object is full or has reached the last stable offset. At records that it can neither read nor skip, it
// ends the object, and fails only if that is still empty.
func (s *Service) fill(st *staging, l logView) (err error) {
	defer st.stored.Release()

	w := &st.writer
	for w.End() < l.state.LastStable && s.ctx.Err() == nil {
		from, upTo := max(w.End(), l.state.LogStart), l.state.LastStable
		// Get the aborted transactions first: the shard forgets a transaction once its records are deleted.
		st.aborted, upTo, err = l.shard.AppendAborted(st.aborted[:0], from, upTo, true)
		gotAborted := err == nil
		if gotAborted {
			err = l.shard.Reader().ReadStored(&st.stored, from, upTo, chunkformat.ChunkBytes)
		}

		switch {
		case errors.Is(err, engine.ErrOffsetOutOfRange) || errors.Is(err, engine.ErrShardDeleted):
			return errOvertaken
		case !gotAborted:
			return &localDamage{from, from, err, "the list of their aborted transactions cannot be read; check the disk"}
		case w.Bytes() > 0 && w.GivenBytes()+int64(st.stored.Len()) > s.objectBytesMax(), w.Bytes() >= growthMax*s.objectBytesMax():
			return nil
		case err == nil:
			err = s.uploads.addStored(st, l.state.LastStable)
		}

		if err != nil && w.End() <= from {
			// This adds a chunk without records in place of the damaged ones, unless a good copy of them may exist.
			err = s.skipDamage(st, l, from, err)
		}
		switch {
		case w.End() > from:
			w.AddAborted(st.aborted)
			perf.GiveWay()
		case w.Bytes() > 0:
			return nil // upload what there is; the next upload hits the error again
		default:
			return cmp.Or(err, errOvertaken)
		}
	}
	return s.ctx.Err()
}

// addStored adds the leased appends to the object, up to the first that fails verification.
func (u *uploader) addStored(st *staging, upTo int64) error {
	// Guard calls st.RunGuarded, and turns a fault of the mapped file into an error.
	if err := engine.Guard(st); err != nil {
		return err
	}
	if len(st.appends) > loneChunkBytes {
		u.lone.Lock()
		defer u.lone.Unlock()
	}
	return st.writer.AddChunk(st.appends, upTo)
}

// put uploads an object within the rate limit, in up to putAttempts attempts. It returns errOvertaken once wanted returns false. It stops
// retrying if this node may no longer write to the store.
func (s *Service) put(p *partition, name string, object []byte, wanted func() bool) (objstore.Object, error) {
	s.pace(len(object))
	for attempt := 0; ; attempt++ {
		if !wanted() {
			return objstore.Object{}, errOvertaken
		}
		stored, err := s.o.Bucket.Put(s.ctx, name, bytes.NewReader(object), int64(len(object)))
		if stored.ReadBack && err == nil {
			s.Metrics.ReadBytes.Add(stored.Size)
		}
		if err == nil || attempt+1 == putAttempts || s.writable() != nil {
			return stored, err
		}
		s.noteUpload(p, err)
		if !sleep.For(s.ctx, backoff(attempt)) {
			return stored, err
		}
	}
}

// pace waits until the upload rate limit allows sending the given number of bytes.
func (s *Service) pace(bytes int) {
	rate := s.settings().CopyBytesPerSecond
	u := &s.uploads
	if rate == 0 {
		return
	}
	start, _ := u.bucket.Reserve(time.Now(), int64(bytes), rate)
	// Wait in steps, since the limit may be changed meanwhile.
	for wait := time.Until(start); wait > 0 && sleep.For(s.ctx, min(wait, time.Second)); wait -= time.Second {
		if s.settings().CopyBytesPerSecond != rate {
			u.bucket.Reset()
			return
		}
	}
}

// continues reports whether an object that was planned for the tier then can still be added to the tier now.
func continues(now, then cluster.Tier) bool {
	return now.Sequence == then.Sequence && now.End == then.End
}

// commitChain commits the objects of one upload, whose last becomes the tier's head. If it returns errOvertaken, it has left them to
// the sweeper.
func (s *Service) commitChain(p *partition, l logView, chain []*tierformat.Footer, renews bool) error {
	head := chain[len(chain)-1]
	// The next upload needs the head's manifest, and finds it in the cache.
	s.objects.remember(head)

	add := func(t *cluster.Tier) bool {
		if !continues(*t, l.tier) {
			return t.Head == head.Ref // an earlier attempt has committed it
		}
		// An object that extends the chain adds its own entry, the last of its manifest, to the totals. Those of a new chain are computed
		// anew.
		if t.Holds() && !renews {
			own := head.Manifest[len(head.Manifest)-1]
			t.Bytes += own.Bytes
			t.ObjectBytes += own.ObjectBytes
			t.NewestTime = max(t.NewestTime, own.Time)
			t.MaxTimestamp = max(t.MaxTimestamp, own.MaxTimestamp)
		} else {
			t.Start = max(t.Start, head.Start)
			summarize(t, head.Manifest.From(t.Start))
		}
		t.End = head.End
		t.Sequence = head.Sequence
		t.Head = head.Ref
		t.LastEpoch = head.LastEpoch
		return true
	}

	// Retry until the outcome is known; otherwise nobody would know whether the objects are garbage.
	err := s.commit(s.ctx, l.id, l.state.LeaderEpoch, add)
	for attempt := 0; err != nil && !errors.Is(err, errOvertaken) && sleep.For(s.ctx, backoff(attempt)); attempt++ {
		s.noteUpload(p, err)
		err = s.commit(s.ctx, l.id, l.state.LeaderEpoch, add)
	}
	if errors.Is(err, errOvertaken) {
		s.discard(l.id, chain) // the next leader may have swept already
	}
	return err
}

// summarize sets a tier's totals from the manifest of its range, which must not be empty. A run does not give the time of its first
// object, so OldestTime is then 0, for unknown.
func summarize(t *cluster.Tier, m tierformat.Manifest) {
	sum := m.Sum()
	t.Bytes = sum.Bytes
	t.ObjectBytes = sum.ObjectBytes
	t.OldestTime = m[0].Time
	t.NewestTime = sum.Time
	t.MaxTimestamp = sum.MaxTimestamp
	if m[0].Run {
		t.OldestTime = 0
	}
}
