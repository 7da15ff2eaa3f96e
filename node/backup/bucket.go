package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/internal/logs"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/node/membership"
	"millrace/objstore"
)

const (
	intervalMin, intervalMax = time.Second, time.Minute
	retryMin, retryMax       = 50 * time.Millisecond, 10 * time.Second
	// lastSaveTimeout is how long a clean stop waits for the store.
	lastSaveTimeout = 2 * time.Second
	// graceAfterStart is how long after the start an unclaimed store is not reported as a problem. That covers the first claim,
	// and a node that checked before it.
	graceAfterStart = 5 * time.Second
)

// Interval returns how often the store's owner is checked and the state is uploaded, given the upload interval of records.
func Interval(upload time.Duration) time.Duration { return min(max(upload, intervalMin), intervalMax) }

// Options holds the dependencies of a Bucket. All are required.
type Options struct {
	Store      objstore.Store // the store that millrace.tier.url names
	Cluster    *cluster.Client
	Raft       *meta.Node
	Protection membership.Protection // saved with the state, so that a restored broker cannot start less secured
	// Decode returns the cluster's image in State.Machines.
	Decode    func(machines []byte) (*cluster.Image, error)
	StaleFile string // records across restarts that the state was found to be an old copy
	Logger    *slog.Logger
}

// Bucket is a cluster's part of the object store. Put and Delete fail while Writable does. It is safe for concurrent use.
type Bucket struct {
	objstore.Store
	Monitor objstore.Monitor

	o        Options
	observed objstore.Store // the store without the check of Writable
	wake     chan struct{}
	stop     context.CancelFunc
	ended    sync.WaitGroup
	lineage  lineage

	// Owned by run.
	claimed  uint64 // the epoch that this node has proposed, until its owner object is written
	saved    string // the state object that it wrote last
	prunable bool   // a backup was written since the last pruning
	newcomer bool   // this node made the cluster's first claim, and has yet to check for other clusters
	logged   string // the problem that was logged last
	warnings logs.Limiter

	mu       sync.Mutex
	started  time.Time
	looked   time.Time // when the check that produced verdict began
	verdict  error     // why this node must not write, or nil
	verified bool      // some check has found nothing wrong
	stale    error     // set once the state is known to be an older copy
	doubt    error     // the last answer to a read that an emptied store could give; nil once a later check has passed
	doubted  time.Time // when it came
	backedUp time.Time // the time of the state's last backup; zero unless this node is the controller
}

// New returns a bucket that can be read. It cannot be written until Start is called.
func New(o Options) *Bucket {
	b := &Bucket{o: o, wake: make(chan struct{}, 1), verdict: fmt.Errorf("%w: it has not reached it yet", objstore.ErrFenced)}
	own := objstore.Intercept(objstore.Sub(o.Store, o.Raft.ClusterID()), b.noteDoubt)
	b.observed = objstore.Intercept(own, b.Monitor.Observe)
	b.Store = objstore.Intercept(b.observed, func(_ context.Context, r objstore.Request, send func() error) error {
		if r.Op == objstore.OpPut || r.Op == objstore.OpDelete {
			if err := b.Writable(); err != nil {
				return err
			}
		}
		return send()
	})
	return b
}

// Start watches the owner and, while this node is the controller, backs the cluster state up. The broker must have registered.
func (b *Bucket) Start(uploadInterval func() time.Duration) {
	ctx, stop := context.WithCancel(context.Background())
	b.mu.Lock()
	b.stop, b.started = stop, time.Now()
	b.mu.Unlock()
	b.ended.Go(func() { b.run(ctx, uploadInterval) })
}

// Wake triggers a check of the owner and an upload of the state, without waiting for the interval. It does not block.
func (b *Bucket) Wake() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Close stops the background work. The controller uploads the state once more. No later round makes up for a failure of that
// upload, so it is retried, also if the store has just failed another request.
func (b *Bucket) Close() {
	if b.stop == nil {
		return
	}
	b.stop()
	b.ended.Wait()
	if b.o.Raft.IsLeader() && b.Writable() == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lastSaveTimeout)
		defer cancel()
		if err := objstore.Retry(ctx, func() error { return b.saveState(ctx) }); err != nil {
			b.o.Logger.Warn("the cluster state was not backed up at the stop", "err", err)
		}
	}
}

// Writable returns why this node must not upload, delete or evict, or nil. It does not block. While the store is unreachable,
// the result of the last check remains in effect.
func (b *Bucket) Writable() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verdict
}

// Verified reports whether, since this node started, the cluster state was found to be no older than the store. Until then its
// retention settings may be those of an old copy. A drill and a cluster that has never used a store count as verified, since
// they have nothing to lose there.
func (b *Bucket) Verified() bool {
	claim := b.o.Cluster.Image().Store
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verified && b.stale == nil || claim.Drill || claim.Epoch == 0 && !superseded(b.verdict)
}

// Doubt returns the last answer to a read that an emptied store could give, or nil if the store has shown its owner object since. An
// outage that follows does not end the doubt. It does not block.
func (b *Bucket) Doubt() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.doubt
}

// noteDoubt is the Interceptor behind Doubt. Writes do not count, since an intact store may refuse them for good.
func (b *Bucket) noteDoubt(_ context.Context, r objstore.Request, send func() error) error {
	err := send()
	reads := r.Op == objstore.OpGet || r.Op == objstore.OpList
	if reads && errors.Is(err, objstore.ErrMaybeEmptied) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.doubt = err
		b.doubted = time.Now()
	}
	return err
}

// Superseded reports whether the store is known to have been written under a newer cluster state than this one.
func (b *Bucket) Superseded() bool { return superseded(b.Writable()) }

// WentBack reports whether the store may hold records of partitions that the cluster state does not know as tiered.
func (b *Bucket) WentBack() bool { return b.o.Raft.Identity().Recovery != 0 || b.Superseded() }

func superseded(verdict error) bool {
	return errors.Is(verdict, ErrStale) || errors.Is(verdict, ErrOutranked)
}

// Confirm is like Writable, but first checks the owner objects and the backups.
func (b *Bucket) Confirm(ctx context.Context) error { return b.look(ctx, false, true) }

// look checks the store and updates the verdict. Only the controller may set mayClaim. Unless thorough is set, the backups are
// read only until the state is verified.
func (b *Bucket) look(ctx context.Context, mayClaim, thorough bool) error {
	began := time.Now()
	owners, err := Owners(ctx, b.observed)
	if err != nil {
		return err
	}
	highest := Highest(owners)
	if highest > b.o.Cluster.Image().Store.Epoch { // this node's state may merely be lagging
		_ = b.catchUp(ctx) // without a quorum the node stops writing anyway
	}
	if mayClaim {
		highest, err = b.claim(ctx, highest)
		began = time.Now()
	}
	verdict := Judge(b.o.Cluster.Image(), highest)
	b.mu.Lock()
	stale, verified := b.stale, b.verified
	b.mu.Unlock()
	if verdict == nil && stale == nil && (thorough || !verified) {
		verdict = b.checkLineage(ctx)
		if errors.Is(verdict, errRival) && mayClaim {
			b.o.Logger.Warn("a copy of this cluster was started beside it, and is shut out of the object store: stop that copy")
			highest, err = b.claimNext(ctx, highest)
			if err == nil {
				verdict, began = Judge(b.o.Cluster.Image(), highest), time.Now()
			}
		} else if verdict != nil && !errors.Is(verdict, objstore.ErrFenced) {
			return verdict // the store has failed, so the previous verdict remains
		}
	}
	return cmp.Or(err, b.settle(began, verdict))
}

// settle records the verdict of a check, unless a later check has already finished, and returns it. ErrStale is permanent.
func (b *Bucket) settle(began time.Time, verdict error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if errors.Is(verdict, ErrStale) {
		b.stale, b.verdict = verdict, verdict
	}
	verdict = cmp.Or(verdict, b.stale)
	if began.After(b.looked) {
		b.looked, b.verdict, b.verified = began, verdict, b.verified || verdict == nil
	}
	if verdict == nil && began.After(b.doubted) {
		b.doubt = nil
	}
	return verdict
}

// catchUp waits briefly until this node has the controller's state.
func (b *Bucket) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return b.o.Raft.Barrier(ctx)
}

func (b *Bucket) run(ctx context.Context, uploadInterval func() time.Duration) {
	for retry := retryMin; ; {
		err := b.round(ctx)
		if ctx.Err() != nil {
			return
		}
		b.report()
		pause := Interval(uploadInterval())
		if err == nil || errors.Is(err, ErrDrill) || superseded(err) {
			retry = retryMin
		} else {
			pause, retry = min(pause, retry), min(2*retry, retryMax)
		}
		select {
		case <-time.After(pause):
		case <-b.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (b *Bucket) round(ctx context.Context) error {
	controller := b.o.Raft.IsLeader()
	b.mu.Lock()
	if !controller {
		b.backedUp = time.Time{}
	} else if b.backedUp.IsZero() {
		b.backedUp = time.Now() // the time of the previous controller's last upload is unknown
	}
	b.mu.Unlock()
	if err := b.look(ctx, controller, controller); err != nil || !controller {
		return err
	}
	if err := b.saveState(ctx); err != nil {
		return err
	}
	if b.newcomer {
		b.warnOfOthers(ctx)
	}
	return b.pruneStates(ctx)
}

// warnOfOthers warns if the store holds backups of other clusters. That happens when a node loses its disk and is restarted
// blank, for example by a service manager.
func (b *Bucket) warnOfOthers(ctx context.Context) {
	ids, err := Clusters(ctx, b.o.Store)
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == b.o.Raft.ClusterID() })
	b.newcomer = err != nil && !errors.Is(err, objstore.ErrDenied)
	if len(ids) > 0 {
		b.o.Logger.Warn("this cluster is new to its object store, which holds backups of others; if it replaces one that lost its disks, "+
			"stop it and run `millrace cluster restore`", "clusters", strings.Join(ids, ","))
	}
}

// Trouble returns the problem that keeps this node from using the store, or nil. A drill does not count as a problem.
func (b *Bucket) Trouble() error {
	b.mu.Lock()
	verdict, starting := b.verdict, b.started.IsZero() || time.Since(b.started) < graceAfterStart
	b.mu.Unlock()
	if superseded(verdict) {
		return verdict
	}
	if starting || errors.Is(verdict, ErrDrill) {
		verdict = nil
	}
	return cmp.Or(b.Monitor.Failure(), verdict)
}

// StateAge returns how long changes to the cluster state may have gone without a backup. It is known only on the controller,
// and not during a drill.
func (b *Bucket) StateAge() (age time.Duration, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.backedUp), !b.backedUp.IsZero() && !b.o.Cluster.Image().Store.Drill
}

// report logs a problem when it begins and ends, and once a minute in between.
func (b *Bucket) report() {
	trouble := b.Trouble()
	due := trouble != nil && b.warnings.Due(time.Minute)
	switch {
	case trouble == nil && b.logged != "":
		b.o.Logger.Info("object store works again")
		b.logged = ""
	case errors.Is(trouble, objstore.ErrFenced) && (due || trouble.Error() != b.logged):
		b.o.Logger.Error("nothing is uploaded or evicted", "err", trouble)
		b.logged = trouble.Error()
	case due:
		b.o.Logger.Warn("object store is failing; nothing is uploaded until it is back", "err", trouble)
		b.logged = trouble.Error()
	}
}
