package replication

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/hotpath"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
)

// The invariants are in doc.go.

// ErrISRShrank fails an acks=all append that was stored, but whose ISR fell below min.insync.replicas before it was committed.
var ErrISRShrank = errors.New("the ISR fell below min.insync.replicas after the append")

const (
	retryPause   = 100 * time.Millisecond
	prepareRetry = time.Second
	sweepEvery   = 500 * time.Millisecond
	diskJobsMax  = 16 // concurrent truncations and log start updates per directory; they mostly wait for fsyncs
	stripesMax   = 8  // links per lane and leader; more links mean smaller frames
)

// WindowBytesMax is Options.WindowBytes for a broker with ample memory.
const WindowBytesMax = 256 << 20

// Options holds the dependencies of a Replicator. All but Tier, Thresholds and the sizes are required.
type Options struct {
	Session cluster.Session
	Config  config.Cluster
	Peers   *peer.Network
	Address func(nodeID int32) string         // returns the address of a node's peer port
	Shard   func(model.ShardID) *engine.Shard // returns nil if the shard does not exist
	// WithRoom asks a peer which of its replicas have so much free space that leading there would help.
	WithRoom   func(ctx context.Context, nodeID int32, ids []model.ShardID) ([]model.ShardID, error)
	Tier       Tier
	Controller *cluster.Client
	Logger     *slog.Logger
	Thresholds hotpath.Thresholds

	// WindowBytes is the memory that all links share for frames above the usual size; see window.go.
	WindowBytes int
	// CompressionBytes is the memory that all links share for compression. A link that finds no room is not compressed.
	CompressionBytes int64
}

// Tier keeps a replica from leading while its log lacks records that are in the object store, and a follower from dropping records
// whose copy there is not verified. *tier.Service implements it.
type Tier interface {
	Ready(*engine.Shard) bool
	Prepare(ctx context.Context, shard *engine.Shard, epoch int32) error
	Follow(shard *engine.Shard, leaderStart int64, retry func()) int64
}

// Metrics holds the counters of replication.
type Metrics struct {
	SentBytes, ReceivedBytes atomic.Int64
	UnencryptedBytes         atomic.Int64 // the part of SentBytes on links without TLS
	ISRExpands, ISRShrinks   atomic.Int64 // of the partitions led here
	Truncations, Resets      atomic.Int64
	Exits                    Exits
	Confirmations            Confirmations
	Compression              CompressionMetrics
}

// Replicator makes a broker's shards leaders or followers, and keeps them in sync with the other replicas.
type Replicator struct {
	Metrics Metrics

	o        Options
	began    time.Time
	ctx      context.Context
	stop     context.CancelFunc
	workers  sync.WaitGroup
	diskJobs sync.Map // *engine.Store to its semaphore, so that a stalled directory delays no other
	sweepNow signal
	propose  signal    // proposals or resigning has new entries
	seekRoom signal    // seekingRoom has new entries
	retry    signal    // early pulls may be due
	frames   sync.Pool // of *frame

	wideFrames sync.Pool    // of *frame; apart from frames, so that light traffic keeps no large buffer alive
	wideLinks  atomic.Int32 // the fetchers that share Options.WindowBytes

	stripesUsable int // links of one lane to one leader that this host has the cores for

	image        atomic.Pointer[cluster.Image]
	partitions   sync.Map      // model.ShardID to *partition
	pulls        atomic.Uint64 // the number of the last pull
	stopping     atomic.Bool   // Drain was called
	evacuation   atomic.Pointer[Evacuation]
	stalls       atomic.Pointer[Stalls]
	anyResigning atomic.Bool // resigning is not empty; written under mu
	sendLimit    throttle    // leader.replication.throttled.rate
	moveLimits   moveThrottles
	roundTrip    atomic.Int64 // see RoundTrip
	followerRate atomic.Int64 // follower.replication.throttled.rate

	mu          sync.Mutex
	feeds       map[*feed]bool
	fetchers    map[route]*fetcher
	stripings   map[int32]*striping // by leader
	proposals   map[*partition]*cluster.ISRChange
	resigning   map[*partition]bool
	seekingRoom map[*partition]bool
}

// New returns a replicator for a registered broker. The first Apply must name every topic. It starts the goroutines that Close
// ends, and accepts the followers' links from then on.
func New(o Options) *Replicator {
	o.Thresholds.EnsureDefaults()
	r := &Replicator{
		o:             o,
		began:         time.Now(),
		sweepNow:      newSignal(),
		propose:       newSignal(),
		seekRoom:      newSignal(),
		seekingRoom:   map[*partition]bool{},
		retry:         newSignal(),
		stripesUsable: min(max(runtime.GOMAXPROCS(0)/2, 1), stripesMax),
		feeds:         map[*feed]bool{},
		fetchers:      map[route]*fetcher{},
		stripings:     map[int32]*striping{},
		proposals:     map[*partition]*cluster.ISRChange{},
		resigning:     map[*partition]bool{},
	}
	r.image.Store(o.Controller.Image())
	r.stalls.Store(new(Stalls))
	r.frames.New = func() any { return new(frame) }
	r.wideFrames.New = func() any { return &frame{wide: true} }

	r.ctx, r.stop = context.WithCancel(context.Background())
	r.workers.Go(r.runProposals)
	r.workers.Go(r.runSweeps)
	r.workers.Go(r.runRetries)
	r.workers.Go(r.runRoomSearches)
	o.Peers.Handle(peer.Replication, r.serve)
	return r
}

// Close closes all links and waits for the disk jobs.
func (r *Replicator) Close() {
	r.locked(r.stop)
	r.workers.Wait()
}

// Apply applies a change to the cluster state, after its shards have been created. Calls must not overlap. It sets the throttles,
// registers the new replicas and gives each affected one its role.
func (r *Replicator) Apply(d cluster.Delta, settings *config.Resolver) {
	leaderRate, followerRate := settings.ReplicationRates()
	r.sendLimit.rate.Store(leaderRate)
	r.followerRate.Store(followerRate)
	r.moveLimits.apply(d, r.o.Session.NodeID)

	r.image.Store(d.Image)
	for _, change := range d.Topics {
		topic := cmp.Or(change.New, change.Old)
		for i, state := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			p := r.partition(id)
			if p == nil && change.New != nil && slices.Contains(state.Replicas, r.o.Session.NodeID) {
				p = r.addPartition(id, topic.Name)
			}
			if p != nil {
				p.locked(p.update)
			}
		}
	}

	// The brokers' sessions and the default of min.insync.replicas concern every partition.
	if d.Brokers || d.BrokerConfigs {
		r.eachPartition((*partition).update)
	}
	r.retry.raise()
}

// partition returns nil if this broker has no such replica.
func (r *Replicator) partition(id model.ShardID) *partition {
	found, _ := r.partitions.Load(id)
	p, _ := found.(*partition)
	return p
}

// eachPartition calls f for each partition, with that partition's lock held.
func (r *Replicator) eachPartition(f func(*partition)) {
	for _, found := range r.partitions.Range {
		p := found.(*partition)
		p.locked(func() { f(p) })
	}
}

// runSweeps polls for conditions that raise no event: lagging followers, disk faults and progress of compaction. Each sweep also
// renews the result of Stalls, and adapts the number of links to the load.
func (r *Replicator) runSweeps() {
	timer := time.NewTimer(sweepEvery)
	for {
		select {
		case <-timer.C:
		case <-r.sweepNow:
		case <-r.ctx.Done():
			return
		}

		stalls := new(Stalls) //timer: sweep
		r.eachPartition(func(p *partition) {
			p.sweep()
			p.countStalls(stalls)
		})
		r.stalls.Store(stalls)
		r.restripe()
		r.measureRoundTrip()
		timer.Reset(sweepEvery)
	}
}

// runRetries offers the early pulls again when the image or a role has changed.
func (r *Replicator) runRetries() {
	for {
		select {
		case <-r.retry:
		case <-r.ctx.Done():
			return
		}

		var feeds []*feed
		r.locked(func() { feeds = slices.Collect(maps.Keys(r.feeds)) })
		for _, f := range feeds {
			f.retryEarly()
		}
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

// spawn is goLocked for callers without the replicator's lock.
func (r *Replicator) spawn(f func()) { r.locked(func() { r.goLocked(f) }) }

// signal wakes one goroutine; raising it never blocks.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}
