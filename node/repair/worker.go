package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/patch"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

const (
	roundEvery = time.Second
	retryMax   = time.Minute
	// yieldAfter is how long readers wait at a leader that cannot repair, before a replica that may have the records takes over.
	yieldAfter = 5 * time.Second
	// strandAfter is how long followers wait for damage that a running replica may yet supply.
	strandAfter = 20 * time.Second
)

// Options holds the dependencies of a Service. All are required.
type Options struct {
	NodeID int32
	Stores []*engine.Store
	Shard  func(model.ShardID) *engine.Shard // returns nil if the shard does not exist
	Image  func() *cluster.Image
	// Retiring counts the replicas that were reassigned, and are not set aside yet.
	Retiring func() int
	// Registered reports whether the cluster state knows of this run of the broker.
	Registered func() bool
	// CatchUp makes the image current.
	CatchUp func(context.Context) error
	RPC     *rpc.Endpoint
	// Archive offers what the object store has of a shard.
	Archive func(context.Context, *engine.Shard, patch.Request) (patch.Offer, error)
	// WithEvicted extends a replica's verifier by what the object store has of the records that the replica has evicted.
	WithEvicted func(ctx context.Context, id model.ShardID, replica copies.Verifier, urgent bool) copies.Verifier
	Logger      *slog.Logger
}

// Service repairs the logs of one broker, and supplies the others with intact copies.
type Service struct {
	o        Options
	ctx      context.Context
	stop     context.CancelFunc
	workers  sync.WaitGroup
	sweepers []*sweeper // one for each store
}

// New returns a Service that answers other brokers. It repairs nothing until Start.
func New(o Options) *Service {
	m := &Service{o: o}
	m.ctx, m.stop = context.WithCancel(context.Background())
	for _, store := range o.Stores {
		m.sweepers = append(m.sweepers, &sweeper{Service: m, store: store, found: make(chan struct{}, 1)})
	}
	offerQuery.Answer(o.RPC, m.answer)
	verifyQuery.Answer(o.RPC, m.verify)
	return m
}

// Start begins to repair.
func (m *Service) Start() {
	for _, s := range m.sweepers {
		m.workers.Go((&worker{Service: m, store: s.store, found: s.found}).run)
		m.workers.Go(s.run)
	}
}

// Close waits for the work in progress.
func (m *Service) Close() {
	m.stop()
	m.workers.Wait()
}

// worker repairs the logs of one data directory.
type worker struct {
	*Service
	store    *engine.Store
	attempts map[model.ShardID][]attempt
	found    chan<- struct{} // passes Store.DamageFound on to the sweeper
}

// attempt is the last failed try to repair one damage.
type attempt struct {
	damage engine.Damage
	err    error
	retry  time.Time
	// candidates are the replicas that run and may have the records.
	candidates []int32
	// absent counts the replicas that were down, since one that returns is worth asking at once.
	absent int
}

func (w *worker) run() {
	for timer := time.NewTimer(0); ; {
		select {
		case <-timer.C:
		case <-w.store.DamageFound():
			select {
			case w.found <- struct{}{}:
			default:
			}
		case <-w.ctx.Done():
			return
		}
		if w.round() {
			timer.Reset(roundEvery)
		}
	}
}

// round tries to repair whatever is due, and reports whether there was any damage.
func (w *worker) round() bool {
	shards, before, silent := w.store.Damaged(), w.attempts, map[int32]error{}
	w.attempts = map[model.ShardID][]attempt{}
	for _, shard := range shards {
		id := shard.ID()
		for _, d := range shard.Damage() {
			last := attempt{damage: d}
			if i := slices.IndexFunc(before[id], func(a attempt) bool { return a.damage.Same(&d) }); i >= 0 {
				last = before[id][i]
			}
			if a := w.try(shard, d, last, silent); a.err != nil {
				w.attempts[id] = append(w.attempts[id], a)
			}
		}
		w.fallBack(shard, w.attempts[id])
	}
	for id := range before {
		if shard := w.store.Shard(id); shard != nil && w.attempts[id] == nil {
			shard.Yield(nil)
		}
	}
	return len(shards) > 0
}

// try repairs one damage if that is due, and returns the last attempt.
func (w *worker) try(shard *engine.Shard, d engine.Damage, last attempt, silent map[int32]error) attempt {
	image := w.o.Image()
	topic, p := image.Partition(shard.ID())
	if p == nil || w.ctx.Err() != nil {
		return last
	}
	s := w.newSearch(shard, image, p, silent)
	if time.Now().Before(last.retry) && s.absent >= last.absent {
		return last
	}
	log := w.o.Logger.With("topic", topic.Name, "partition", shard.ID().Partition, "offset", d.Base, "next_good_offset", d.End)
	err := shard.Repair(d, s.donors)
	if err == nil {
		log.Info("damaged records are mended", "segment", d.Path())
		return attempt{}
	} else if !slices.ContainsFunc(shard.Damage(), func(known engine.Damage) bool { return known.Same(&d) }) {
		return attempt{} // The log has changed, and what is left of the damage is found again.
	}
	age := time.Since(d.Found)
	a := attempt{damage: d, err: err, retry: time.Now().Add(min(age/4, retryMax)), candidates: s.failed, absent: s.absent}
	if !errors.Is(err, engine.ErrNoCopy) {
		a.candidates = append(a.candidates, s.offered...)
	}
	state := engine.DamageStranded
	switch none := errors.Is(err, engine.ErrNoCopy); {
	case none && s.complete() && (d.State == engine.DamageLost || w.stillHas(shard.ID(), p.Replicas)):
		state = engine.DamageLost
	case d.State == engine.DamageLost && none: // A replica that is down now has said before that it has no copy.
		state = engine.DamageLost
	case errors.Is(err, engine.ErrUnreadableCopy) && a.candidates == nil: // Waiting would only hold up the followers.
	case age < strandAfter && (!none || a.candidates != nil || s.complete()):
		state = engine.DamageRepairing
	}
	shard.SetDamageState(d, state)
	if state != d.State && state != engine.DamageRepairing {
		log.Error("damaged records cannot be mended", "state", state.String(), "segment", d.Path(), "err", errors.Join(err, s.err),
			"remedy", remedy(&d, state))
	}
	return a
}

// stillHas reports whether a partition is known to have these replicas and no others.
func (w *worker) stillHas(id model.ShardID, replicas []int32) bool {
	if w.o.CatchUp(w.ctx) != nil {
		return false
	}
	_, p := w.o.Image().Partition(id)
	return p != nil && slices.Equal(p.Replicas, replicas)
}

// fallBack takes a replica that cannot be repaired in place out of the way, if that helps and writes can go on without it.
func (w *worker) fallBack(shard *engine.Shard, attempts []attempt) {
	image := w.o.Image()
	topic, p := image.Partition(shard.ID())
	if p == nil {
		return
	}
	others := slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool { return id == w.o.NodeID })
	var yield error
	for _, a := range attempts {
		d := &a.damage
		cause := fmt.Errorf("offsets %d to %d are damaged: %w", d.Base, d.End-1, a.err)
		spared := time.Since(d.Found) >= yieldAfter && len(others) >= image.MinISR(topic).Of(p) &&
			slices.ContainsFunc(a.candidates, func(id int32) bool { return slices.Contains(others, id) })
		switch {
		case p.Leader == w.o.NodeID:
			// Damaged records that are not committed hold up the high watermark until a new leader has truncated them.
			if spared || time.Since(d.Found) >= roundEvery && d.End > shard.State().HighWatermark && image.CanResign(p, w.o.NodeID) {
				yield = cause
			}
		case spared && errors.Is(a.err, engine.ErrUnfitCopy):
			shard.MarkUnrepairable(d.End, cause)
		}
	}
	shard.Yield(yield)
}
