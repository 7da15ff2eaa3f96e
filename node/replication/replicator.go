package replication

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
)

// ErrISRShrank fails an acks=all append that was stored, but whose ISR fell below min.insync.replicas before it was committed.
var ErrISRShrank = errors.New("the ISR fell below min.insync.replicas after the append")

const (
	retryPause  = 100 * time.Millisecond
	sweepEvery  = 500 * time.Millisecond
	diskJobsMax = 16 // truncations and moves of the log start at once; they mostly wait for fsyncs
)

// Options are what a Replicator works with. All are required.
type Options struct {
	Session    cluster.Session
	Config     config.Cluster
	Peers      *peer.Network
	Address    func(nodeID int32) string         // of a node's peer port
	Shard      func(model.ShardID) *engine.Shard // nil while there is none
	Controller *cluster.Client
	Logger     *slog.Logger
}

// Metrics count what replication did.
type Metrics struct {
	SentBytes, ReceivedBytes atomic.Int64
	ISRExpands, ISRShrinks   atomic.Int64 // of the partitions led here
	Truncations, Resets      atomic.Int64
}

// Replicator gives a broker's shards their roles and keeps them in step with the other replicas.
type Replicator struct {
	Metrics Metrics

	o        Options
	began    time.Time
	ctx      context.Context
	stop     context.CancelFunc
	workers  sync.WaitGroup
	diskJobs chan struct{}
	propose  signal
	frames   sync.Pool // of *frame

	anyResigning atomic.Bool // resigning is not empty; written under mu

	mu         sync.Mutex
	image      *cluster.Image
	partitions map[model.ShardID]*partition
	feeds      map[*feed]bool
	fetchers   map[route]*fetcher
	proposals  map[*partition]*cluster.ISRChange
	resigning  map[*partition]bool
	pulls      uint64 // number of the last one
	stopping   bool

	sendLimit    throttle
	followerRate int64
}

// New returns a replicator for a registered broker. The first Apply must name every topic.
func New(o Options) *Replicator {
	r := &Replicator{o: o, began: time.Now(), diskJobs: make(chan struct{}, diskJobsMax), propose: newSignal(),
		image: o.Controller.Image(), partitions: map[model.ShardID]*partition{}, feeds: map[*feed]bool{}, fetchers: map[route]*fetcher{},
		proposals: map[*partition]*cluster.ISRChange{}, resigning: map[*partition]bool{}}
	r.frames.New = func() any { return new(frame) }
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.workers.Go(r.runProposals)
	r.workers.Go(r.runSweeps)
	o.Peers.Handle(peer.Replication, r.serve)
	return r
}

// Close ends all links and waits for the disk jobs.
func (r *Replicator) Close() {
	r.locked(r.stop)
	r.workers.Wait()
}

// Apply follows a change of the cluster state, after its shards were created.
func (r *Replicator) Apply(d cluster.Delta, settings *config.Resolver) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.image = d.Image
	r.sendLimit.rate, r.followerRate = settings.ReplicationRates()
	for _, change := range d.Topics {
		topic := cmp.Or(change.New, change.Old)
		for i, state := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			p := r.partitions[id]
			if p == nil && change.New != nil && slices.Contains(state.Replicas, r.o.Session.NodeID) {
				p = r.addPartition(id, topic.Name)
			}
			if p != nil {
				p.update()
			}
		}
	}
	if d.Brokers || d.BrokerConfigs {
		for _, p := range r.partitions {
			p.update()
		}
	}
	for f := range r.feeds {
		for _, early := range f.early {
			f.takePull(early)
		}
	}
}

// runSweeps looks for what no event announces: lagging followers, disk faults and progress of compaction.
func (r *Replicator) runSweeps() {
	var all []*partition
	for r.sleep(sweepEvery) {
		r.locked(func() { all = slices.AppendSeq(all[:0], maps.Values(r.partitions)) })
		for some := range slices.Chunk(all, 128) {
			r.locked(func() {
				for _, p := range some {
					p.sweep()
				}
			})
		}
		clear(all)
	}
}

func (r *Replicator) now() time.Duration { return time.Since(r.began) }

func (r *Replicator) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// goLocked starts a goroutine unless the replicator is closing.
func (r *Replicator) goLocked(f func()) {
	if r.ctx.Err() == nil {
		r.workers.Go(f)
	}
}

// diskJobLocked runs job without the lock, and then done with it.
func (r *Replicator) diskJobLocked(job func() error, done func(error)) {
	r.goLocked(func() {
		select {
		case r.diskJobs <- struct{}{}:
			err := job()
			<-r.diskJobs
			r.locked(func() { done(err) })
		case <-r.ctx.Done():
		}
	})
}

// sleep reports whether the replicator is still open.
func (r *Replicator) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-r.ctx.Done():
		return false
	}
}

// signal wakes one goroutine; raising it never blocks.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}
