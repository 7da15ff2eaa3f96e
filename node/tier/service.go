package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/chunkcache"
	"millrace/engine/chunkformat"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/retention"
	"millrace/internal/invariant"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/rpc"
	"millrace/objstore"
)

// Invariants of a tiered partition:
//
//   - The service changes its tier only by a commit through Raft, in a leader epoch that is still current.
//   - Only records below the last stable offset are uploaded. An object is put before it is committed, and committed before its
//     records are evicted. So a reader takes the shard's state first and the tier second.
//   - An object never changes. It becomes garbage once the tier's sequence has passed it and no manifest leads to it.
//   - Service.mu is never held over a request to the store or a commit.

const (
	commitTimeout = 10 * time.Second
	backoffMin    = 50 * time.Millisecond
	backoffMax    = 5 * time.Second
)

// Bucket is this cluster's part of the object store.
type Bucket interface {
	objstore.Store
	// Writable returns why this node must not upload, evict or delete, or nil. It does not block.
	Writable() error
	// Confirm is like Writable, but checks the store first.
	Confirm(context.Context) error
	// Verified reports whether the cluster state is known to be no older than the store, and Superseded whether it is known to
	// be older. Neither blocks.
	Verified() bool
	Superseded() bool
	// WentBack reports whether the cluster state is older than the store, or was before a recovery or a restore. It does not
	// block.
	WentBack() bool
	// Doubt returns an answer that an emptied store could give, or nil if the store has shown its contents since. It does not block.
	Doubt() error
}

// Options holds the dependencies of a Service.
type Options struct {
	Config     *config.Broker
	Bucket     Bucket // nil if there is no store
	Alone      bool   // the broker is standalone, so replication does not assign roles to the shards
	Controller *cluster.Client
	Controls   func() bool // reports whether this node is the controller
	Held       func() bool // reports whether retention is on hold
	Settings   func() *config.Resolver
	Shard      func(model.ShardID) *engine.Shard // returns nil if the shard does not exist
	CatchUp    func(context.Context) error       // makes the image current
	RPC        *rpc.Endpoint
	Logger     *slog.Logger
}

// Service runs tiered storage on one node. It starts no goroutine until a topic is tiered, and is safe for concurrent use.
type Service struct {
	Metrics Metrics

	o            Options
	began        time.Time
	ctx          context.Context
	stop         context.CancelFunc
	workers      sync.WaitGroup
	objects      *objects
	cache        *chunkcache.Cache
	decoder      func() chunkformat.Decoder
	substitutes  substitutes
	receiptBytes atomic.Int64 // see chargeReceipts
	uploads      uploader
	sweeper      sweeper

	optionalRead int64 // in bytes; only the goroutine of backfill uses it

	// Each kind of work has slots of its own, so that a silent peer delays no eviction.
	evictions, receiptCopies, storeChecks semaphore

	mu         sync.Mutex
	applied    bool // Apply was called
	started    bool
	partitions map[model.ShardID]*partition
	outageState

	receiptsLoaded map[*engine.Store]bool
}

// partition is a replica on this node of a topic that is or was tiered. Service.mu guards it.
type partition struct {
	// These fields never change. retentionAtStart is nil for a partition that was added after the start.
	id               model.ShardID
	topic            string
	retentionAtStart *retention.Limits

	epoch     int32 // the leader epoch in which this node was last seen to lead it
	preparing bool
	err       error // the error of the last attempt to upload or prepare
	failures  int   // consecutive failures
	retryAt   time.Time

	uploading    bool
	wanted       bool      // an upload is due, whatever its size and age
	pendingSince time.Time // zero if no records await upload
	renewing     bool      // objects are being replaced
	committing   bool      // the tier may have objects whose receipts the upload has yet to add
	backfilled   int64     // backfill reads no offset below this again
	sweepState
	evictionState
	copyState
	receipts receiptList // has its own lock

	// unchecked is set while the log may be an old copy: it predates the start, and has been compared with neither the store
	// nor another leader.
	unchecked     bool
	resolvedEpoch int32      // the epoch in which the store was found to have nothing that the log lacks
	conflict      failedRead // see noteConflict
}

// New returns a service. The first Apply must name every topic.
func New(o Options) *Service {
	s := &Service{o: o, began: time.Now(), partitions: map[model.ShardID]*partition{}, receiptsLoaded: map[*engine.Store]bool{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.objects = newObjects(s)
	window := chunkcache.Window{Bytes: prefetchBytes, RangeBytes: rangeBytes}
	s.cache = chunkcache.New(s.ctx, storedChunks{s}, s.chunkBytesMax(0 /* receiptBytes */), window)
	s.decoder = sync.OnceValue(chunkformat.NewDecoder)

	s.uploads.slots = make(chan struct{}, uploadsMax)
	s.evictions = make(semaphore, evictionsMax)
	s.receiptCopies = make(semaphore, evictionsMax)
	s.storeChecks = make(semaphore, storeChecksMax)
	s.sweeper = sweeper{garbage: map[string]garbage{}, leftovers: map[leftover]bool{}, purges: map[model.TopicID]purge{}}

	recheckQuery.Answer(o.RPC, s.answerRecheck)
	receiptsQuery.Answer(o.RPC, s.answerReceipts)
	vouchQuery.Answer(o.RPC, s.answerVouch)
	return s
}

// Close stops all work and waits for it. Reads from the store never complete afterwards.
func (s *Service) Close() {
	s.locked(s.stop)
	s.workers.Wait()
}

// Apply applies a change to the cluster state, after its shards have been created. A topic whose tiering was switched off is still tracked,
// since its objects have to be deleted. The background work starts with the first tracked partition, or the first deleted topic that may
// have objects left.
func (s *Service) Apply(d cluster.Delta) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, change := range d.Topics {
		if change.New == nil {
			for i := range change.Old.Partitions {
				delete(s.partitions, model.ShardID{Topic: change.Old.ID, Partition: int32(i)})
			}
		} else if d.Image.WasTiered(change.New) {
			disabled := change.Old != nil && config.Tiered(change.Old.Configs) && !config.Tiered(change.New.Configs)
			s.trackLocked(change.New, disabled)
		}
	}
	s.applied = true

	if !s.started && len(s.partitions)+len(d.Image.DeletedTiers()) > 0 {
		s.started = true
		s.goLocked(s.prepareAllAlone)
		s.everyLocked(s.tick, s.poll)
		s.everyLocked(s.tick, s.sweep)
		s.everyLocked(s.tick, s.backfill)
		s.everyLocked(func() time.Duration { return roomCheckInterval }, s.makeRoom)
		var clock engine.ClockWatch
		s.everyLocked(func() time.Duration { return s.o.Config.RetentionCheckInterval }, func() { s.retain(&clock) })
	}
}

// trackLocked registers the replicas of a topic on this node, and forgets those that have moved away. disabled says that the change
// has switched tiering off, which makes all objects of the topic garbage.
func (s *Service) trackLocked(t *cluster.Topic, disabled bool) {
	for i := range t.Partitions {
		id := model.ShardID{Topic: t.ID, Partition: int32(i)}
		if !slices.Contains(t.Partitions[i].Replicas, s.o.Config.NodeID) {
			delete(s.partitions, id)
		} else if s.partitions[id] == nil {
			s.partitions[id] = s.newPartitionLocked(id, t)
		} else if disabled {
			// The sweeper lists the partition at once, and again later for the objects of uploads that were in progress.
			s.partitions[id].fullSweepAt = time.Time{}
			s.partitions[id].sweepSoonLocked(2)
		}
	}
}

// newPartitionLocked returns the state of a newly tracked replica. Settings that the first Apply brings may be those of an old copy, so
// their retention is noted: it is not applied until the cluster state has been compared with the store.
func (s *Service) newPartitionLocked(id model.ShardID, t *cluster.Topic) *partition {
	p := &partition{id: id, topic: t.Name, epoch: -1, resolvedEpoch: -1, sweepState: sweepState{sweptEpoch: -1}}
	p.unchecked = s.mayBeOldLocked(id)
	if !s.applied {
		p.retentionAtStart = new(retentionOf(s.o.Settings().Topic(t.Configs)))
	}
	return p
}

// tick returns the interval at which the partitions are polled.
func (s *Service) tick() time.Duration {
	return min(max(s.settings().UploadInterval/2, 10*time.Millisecond), time.Second)
}

func (s *Service) settings() config.Tiering { return s.o.Settings().Tiering() }

func (s *Service) image() *cluster.Image { return s.o.Controller.Image() }

func (s *Service) writable() error {
	if s.o.Bucket == nil {
		return errNoStore
	}
	return s.o.Bucket.Writable()
}

// poll visits all partitions and starts any work that is due. It does not wait for that work.
func (s *Service) poll() {
	interval := s.settings().UploadInterval
	unreached := s.unreached() && !s.o.Alone
	all := s.all()
	receiptsMax := s.budgetReceipts(all)

	for _, p := range all {
		shard := s.o.Shard(p.id)
		if shard == nil {
			continue
		}
		// A standalone broker has no replication that would prepare the shard and make it the leader.
		if s.o.Alone && !shard.Leads() {
			s.prepareAlone(p, shard)
		}

		replica := s.snapshot(shard)
		p.receipts.trim(replica, receiptsMax)
		s.startCopyingReceipts(p)
		s.retryFollow(p)

		l, leads := s.leading(p.id)
		s.mu.Lock()
		// A log that follows another leader is a copy of that one, so it needs no comparison with the store.
		if p.unchecked && s.hasFollowed(p.id) {
			p.unchecked = false
		}
		// Compaction may drop tombstones only below the offset that is set here, so that the store does not miss them. All are kept while
		// old values may be only in the store, or objects are being replaced.
		if t := s.image().Tier(p.id); t.HasEvicted() || p.renewing {
			shard.SetBackedUp(0)
		} else {
			shard.SetBackedUp(t.End)
		}
		if leads && s.uploadDueLocked(p, l, interval) && !p.uploading {
			p.uploading = true
			s.goLocked(func() { s.uploadAll(p) })
		}
		s.recheckLocked(p)
		// Probes find out whether the store is down, which lets a filling disk evict what was verified earlier. They start if a cluster
		// member has not reached the store since its start, or the store has failed an upload or a verification. A bad object is no sign of
		// an outage.
		if unreached || (leads && errors.Is(p.err, objstore.ErrUnavailable)) || p.failure == copies.Unread {
			s.suspectOutageLocked(replica)
		}
		s.mu.Unlock()
	}

	s.cache.Expire()
}

// logView is a snapshot of one replica's log, leader or follower: its local state, its settings and its committed tier.
type logView struct {
	id     model.ShardID
	shard  *engine.Shard
	state  engine.State // local
	config config.Topic
	tier   cluster.Tier
}

// snapshot returns a view of a replica, whatever its role.
func (s *Service) snapshot(shard *engine.Shard) logView {
	return logView{id: shard.ID(), shard: shard, state: shard.State(), config: shard.Config(), tier: s.image().Tier(shard.ID())}
}

// leading returns a view of a replica, and reports whether this node leads it according to both the shard and the cluster state. ok is also
// false if the shard is deleted, if it is quarantined (its files are damaged, and its offsets mean nothing), or if the tier is Behind (the
// store may have newer objects, which Prepare must look for first).
func (s *Service) leading(id model.ShardID) (l logView, ok bool) {
	shard := s.o.Shard(id)
	if shard == nil || !shard.Leads() {
		return l, false
	}

	// Read the shard's state before the image, since segments are evicted after their upload is committed.
	state := shard.State()
	image := s.image()
	_, p := image.Partition(id)
	l = logView{id: id, shard: shard, state: state, config: shard.Config(), tier: image.Tier(id)}
	leads := p != nil && p.Leader == s.o.Config.NodeID && p.LeaderEpoch == state.LeaderEpoch
	return l, leads && !state.Deleted && !state.Quarantined && !l.tier.Behind
}

// commit changes a partition's tier through Raft, in the given leader epoch. change is called again after a conflict, and returns
// false to abort. If it leaves the tier as it is, nothing is proposed and the epoch is not checked. errOvertaken means that the change
// was not applied; after any other error it may still take effect.
func (s *Service) commit(ctx context.Context, id model.ShardID, epoch int32, change func(*cluster.Tier) bool) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()

	for {
		old := s.image().Tier(id)
		next := old
		if !change(&next) {
			return errOvertaken
		}
		if next == old {
			return nil
		}
		// A lower sequence would let an upload reuse that of an object which counts as garbage.
		invariant.Check(next.Sequence >= old.Sequence && next.Start <= next.End, "the tier of %s goes from %+v to %+v", id, old, next)

		switch o, err := s.o.Controller.CommitTier(ctx, cluster.CommitTier{ID: id, LeaderEpoch: epoch, Tier: next}); {
		case err != nil || !o.Failed():
			return err
		case o.Code != cluster.ErrConflict:
			return fmt.Errorf("%w: %s", errOvertaken, o.Message)
		}
	}
}

// noteAttempt records the outcome of an attempt to upload or prepare, and when to retry. It logs the first of a series of failures
// with the message failure.
func (s *Service) noteAttempt(p *partition, failure string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		p.err = nil
		p.failures = 0
		p.retryAt = time.Time{}
		return
	}

	if p.err == nil && s.ctx.Err() == nil {
		s.report(p, slog.LevelWarn, failure, "err", err)
	}
	p.err = err
	p.retryAt = time.Now().Add(backoff(p.failures))
	p.failures++
}

// report logs an event. The store fails for all partitions at once, so events up to warnings are logged at their level only for
// a topic's first few partitions.
func (s *Service) report(p *partition, level slog.Level, message string, attributes ...any) {
	if level <= slog.LevelWarn && p.id.Partition >= 4 {
		level = slog.LevelDebug
	}
	s.o.Logger.Log(s.ctx, level, message, append([]any{"topic", p.topic, "partition", p.id.Partition}, attributes...)...)
}

func (s *Service) all() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.partitions))
}

func (s *Service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// goLocked starts a goroutine unless the service is closing.
func (s *Service) goLocked(f func()) {
	if s.ctx.Err() == nil {
		s.workers.Go(f)
	}
}

func (s *Service) everyLocked(pause func() time.Duration, f func()) {
	s.goLocked(func() {
		for sleep.For(s.ctx, max(pause(), time.Millisecond)) {
			f()
		}
	})
}

// backoff returns the pause after a failure, given how many came before it.
func backoff(failures int) time.Duration {
	d := min(backoffMin<<min(failures, 16), backoffMax)
	return d/2 + rand.N(d/2)
}
