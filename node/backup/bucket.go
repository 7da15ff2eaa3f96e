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
	// graceAfterStart keeps the first claim, and a node that looked before it, out of the log and the status.
	graceAfterStart = 5 * time.Second
)

// Interval returns how often the owner is looked at and the state is uploaded, given the upload interval of records.
func Interval(upload time.Duration) time.Duration { return min(max(upload, intervalMin), intervalMax) }

// Options are the parts that a Bucket is made of. All are required.
type Options struct {
	Store      objstore.Store // what the URL names
	Cluster    *cluster.Client
	Raft       *meta.Node
	Protection membership.Protection // kept with the state, so that a restored broker cannot start with less
	Logger     *slog.Logger
}

// Bucket is a cluster's part of the object store. Put and Delete fail while Writable does. It is safe for concurrent use.
type Bucket struct {
	objstore.Store
	Monitor objstore.Monitor

	o        Options
	observed objstore.Store // without the fence
	wake     chan struct{}
	stop     context.CancelFunc
	ended    sync.WaitGroup

	// Owned by run.
	claimed  uint64 // the epoch that this node proposed last
	saved    string // the state object that it wrote last
	prunable bool
	newcomer bool   // it made the cluster's first claim, and has yet to look for other clusters
	logged   string // the trouble in the log
	loggedAt time.Time

	mu       sync.Mutex
	started  time.Time
	looked   time.Time // when the look that verdict rests on began
	verdict  error
	backedUp time.Time // the store has the state as of then; zero unless this node is the controller
}

// New returns a bucket that can be read. Writing needs Start.
func New(o Options) *Bucket {
	b := &Bucket{o: o, wake: make(chan struct{}, 1), verdict: fmt.Errorf("%w: it has not reached it yet", objstore.ErrFenced)}
	b.observed = objstore.Intercept(objstore.Sub(o.Store, o.Raft.ClusterID()), b.Monitor.Observe)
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

// Wake has the owner looked at and the state uploaded without waiting for the interval. It does not block.
func (b *Bucket) Wake() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Close ends what Start began. The controller uploads the state once more, unless the store is failing.
func (b *Bucket) Close() {
	if b.stop == nil {
		return
	}
	b.stop()
	b.ended.Wait()
	if b.o.Raft.IsLeader() && b.Writable() == nil && b.Monitor.Failure() == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lastSaveTimeout)
		defer cancel()
		if err := b.saveState(ctx); err != nil {
			b.o.Logger.Warn("the cluster state was not backed up at the stop", "err", err)
		}
	}
}

// Writable returns why this node must not upload, delete or evict, or nil. It does not block. While the store cannot be reached,
// the last finding holds.
func (b *Bucket) Writable() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verdict
}

// Confirm is Writable after a fresh look at the owner objects.
func (b *Bucket) Confirm(ctx context.Context) error { return b.look(ctx, false) }

func (b *Bucket) look(ctx context.Context, mayClaim bool) error {
	began := time.Now()
	owners, err := Owners(ctx, b.observed)
	if err != nil {
		return err
	}
	highest := Highest(owners)
	if highest > b.o.Cluster.Image().Store.Epoch { // this node may only be behind
		catchUp, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = b.o.Raft.Barrier(catchUp) // without a quorum it stops writing all the same
	}
	if mayClaim {
		highest, err = b.claim(ctx, highest)
		began = time.Now()
	}
	verdict := Judge(b.o.Cluster.Image(), highest)
	b.mu.Lock()
	defer b.mu.Unlock()
	if began.After(b.looked) {
		b.looked, b.verdict = began, verdict
	}
	return cmp.Or(err, verdict)
}

func (b *Bucket) run(ctx context.Context, uploadInterval func() time.Duration) {
	for retry := retryMin; ; {
		err := b.round(ctx)
		if ctx.Err() != nil {
			return
		}
		b.report()
		pause := Interval(uploadInterval())
		if err == nil || errors.Is(err, ErrDrill) || errors.Is(err, ErrOutranked) || errors.Is(err, cluster.ErrLevel) {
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
		b.backedUp = time.Now() // its predecessor's last upload is not known
	}
	b.mu.Unlock()
	if err := b.look(ctx, controller); err != nil || !controller {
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

// warnOfOthers is for a node that has lost its disk and was started blank, as a service manager does.
func (b *Bucket) warnOfOthers(ctx context.Context) {
	ids, err := Clusters(ctx, b.o.Store)
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == b.o.Raft.ClusterID() })
	if b.newcomer = err != nil && !errors.Is(err, objstore.ErrDenied); len(ids) > 0 {
		b.o.Logger.Warn("this cluster is new to its object store, which holds backups of others; if it replaces one that lost its disks, "+
			"stop it and run `millrace cluster restore`", "clusters", strings.Join(ids, ","))
	}
}

// Trouble returns what keeps this node from using the store, or nil. A drill is none.
func (b *Bucket) Trouble() error {
	b.mu.Lock()
	verdict, starting := b.verdict, b.started.IsZero() || time.Since(b.started) < graceAfterStart
	b.mu.Unlock()
	if errors.Is(verdict, ErrOutranked) {
		return verdict
	}
	if starting || errors.Is(verdict, ErrDrill) {
		verdict = nil
	}
	return cmp.Or(b.Monitor.Failure(), verdict)
}

// StateAge returns for how long changes of the cluster state may have gone without a backup. Only the controller knows, and a
// drill has none.
func (b *Bucket) StateAge() (age time.Duration, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.backedUp), !b.backedUp.IsZero() && !b.o.Cluster.Image().Store.Drill
}

// report logs a trouble when it begins and ends, and each minute between.
func (b *Bucket) report() {
	trouble, due := b.Trouble(), time.Since(b.loggedAt) >= time.Minute
	switch {
	case trouble == nil && b.logged != "":
		b.o.Logger.Info("object store works again")
		b.logged = ""
	case errors.Is(trouble, objstore.ErrFenced) && (due || trouble.Error() != b.logged):
		b.o.Logger.Error("nothing is uploaded or evicted", "err", trouble)
		b.logged, b.loggedAt = trouble.Error(), time.Now()
	case trouble != nil && due:
		b.o.Logger.Warn("object store is failing; tiered topics stay on local disks until it is back", "err", trouble)
		b.logged, b.loggedAt = trouble.Error(), time.Now()
	}
}
