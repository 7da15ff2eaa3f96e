package delivery

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/logs"
	"millrace/internal/sleep"
	"millrace/kafka/group"
	"millrace/kafka/sharestate"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/queue"
	"millrace/node/work"
)

// reviewPause is the minimum time between two reviews, each of which visits all share-partitions.
const reviewPause = 20 * time.Millisecond

// Options holds the dependencies of a Service. All are required.
type Options struct {
	Node       *node.Node
	Groups     *group.Store
	GroupCode  uint8 // The code of Groups among the Raft state machines.
	Partitions *partition.Service
	Logger     *slog.Logger
}

// Service holds the share-partitions and share sessions of one node. It is safe for concurrent use.
type Service struct {
	o            Options
	state        *sharestate.Log
	started      time.Time // The origin of the clock for record locks.
	ctx          context.Context
	stop         context.CancelFunc
	extraRunsMax int64 // lower than the constant in a small heap
	sink         int   // The service's index among the engine's sinks.

	loop   *work.Serial
	writer *Writer // Runs on loop and writes the changes that no request waits for. Created on demand.

	draining  atomic.Bool
	resets    atomic.Uint64 // Counts the times that share entries in the group store were replaced or removed.
	sequence  atomic.Int64  // Sequence number of the last state snapshot taken for writing.
	extraRuns atomic.Int64  // see extraRunsMax
	reviewDue chan struct{}
	loader    loader
	letters   chan struct{} // A semaphore for writing dead letters.
	warnings  logs.Limiter

	compressors sync.Pool // of *recordbatch.Compressor

	slots       sessionSlots
	writeMicros engine.Histogram

	mu      sync.RWMutex
	groups  map[string]*Group
	byShard map[*engine.Shard][]*Partition
	retired queue.Tally // The counters of dropped share-partitions.

	spawning sync.Mutex
	running  sync.WaitGroup
}

// Start runs the service until Close.
func Start(o Options) *Service {
	s := &Service{o: o, started: time.Now(), loop: work.NewSerial(), reviewDue: make(chan struct{}, 1),
		letters: make(chan struct{}, letterWritersMax), groups: map[string]*Group{}, byShard: map[*engine.Shard][]*Partition{}}
	s.slots.sessions.Max, s.slots.partitions.Max = int(o.Node.Config.ShareSessionsMax), sessionPartitionsMax
	s.extraRunsMax = o.Node.Config.Memory.Fit(extraRunsMax, 16*runBytes)
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.state = sharestate.Start(sharestate.Options{Node: o.Node, Partitions: o.Partitions, Logger: o.Logger,
		StateEpoch: func(group string, id model.ShardID) (int64, bool) {
			entry, ok := o.Groups.SharePartition(group, id.Topic, id.Partition)
			return entry.StateEpoch, ok
		}})
	s.sink = o.Node.AddSink(s)
	statusCall.Serve(o.Node.RPC, s.localStatus)
	o.Groups.OnShareChange(func() {
		s.resets.Add(1)
		s.state.SweepSoon()
		s.reviewSoon()
	})
	o.Node.Cluster.OnChange(func(cluster.Delta) { s.reviewSoon() })
	o.Node.OnSettings(func(*config.Resolver) { s.reviewSoon() })
	s.spawn(s.reviewForever)
	s.spawn(s.unloadForever)
	if o.Node.Bucket != nil {
		s.spawn(s.checkpointForever)
	}
	return s
}

// Drain notifies the service that the broker is about to close its connections. Deliveries that end for that reason do not
// count as attempts.
func (s *Service) Drain() { s.draining.Store(true) }

// unreachable reports whether consumers cannot acknowledge because of this node: it is shutting down, or redirects them to
// other brokers.
func (s *Service) unreachable() bool { return s.draining.Load() || s.o.Node.CutOff() }

// Close ends the service. Acknowledgements that were answered are durable already.
func (s *Service) Close() {
	s.spawning.Lock()
	s.stop()
	s.spawning.Unlock()
	s.running.Wait()
	for _, p := range s.all() {
		p.drop()
	}
	s.loop.Close()
	s.state.Close()
}

func (s *Service) spawn(f func()) {
	s.spawning.Lock()
	defer s.spawning.Unlock()
	if s.ctx.Err() == nil {
		s.running.Go(f)
	}
}

func (s *Service) now() time.Duration { return time.Since(s.started) }

// warn logs at most once a minute, since everything here is retried.
func (s *Service) warn(message string, fields ...any) {
	if s.ctx.Err() == nil && s.warnings.Due(time.Minute) {
		s.o.Logger.Warn(message, fields...)
	}
}

// Complete implements engine.Sink.
func (s *Service) Complete(_ *engine.Append, advanced []*engine.Shard) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, shard := range advanced {
		for _, p := range s.byShard[shard] {
			p.mu.Lock()
			p.signalLocked()
			p.mu.Unlock()
		}
	}
}

func (s *Service) all() []*Partition {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Concat(slices.Collect(maps.Values(s.byShard))...)
}

// save schedules a write of p's state, without waiting for it. p.mu must be held.
func (s *Service) save(p *Partition) {
	p.noteChangeLocked()
	s.loop.Post(func() {
		if s.writer == nil {
			s.writer = s.NewWriter(s.loop, nil, func() {})
		}
		s.writer.add(p)
	})
}

func (s *Service) reviewSoon() {
	select {
	case s.reviewDue <- struct{}{}:
	default:
	}
}

// reviewForever drops the share-partitions that this node no longer leads or that were reset. It also loads those that may have
// pending dead letters, which must be written even if nobody fetches.
func (s *Service) reviewForever() {
	for sleep.For(s.ctx, reviewPause) {
		lookup := s.o.Node.Lookup()
		for _, p := range s.all() {
			if found, err := lookup.Partition(s.o.Node.OwnRef(p.id.Topic), p.id.Partition); err != nil || !p.current(found) {
				p.drop()
			} else {
				p.lock() // Applies changed configs.
				p.unlock()
			}
		}
		image := s.o.Node.Image()
		for _, name := range image.GroupsWithConfigs() {
			if image.GroupConfigs(name).Configs[config.DeadLetterTopic] == "" {
				continue
			}
			for _, e := range s.o.Groups.SharePartitions(name) {
				id := model.ShardID{Topic: e.Topic, Partition: e.Partition}
				if _, p := image.Partition(id); p != nil && p.Leader == s.o.Node.ID {
					if _, err := s.open(&lookup, name, id); err == node.ErrNotLeader { // The replica has not become leader yet.
						s.reviewSoon()
					}
				}
			}
		}
		select {
		case <-s.reviewDue:
		case <-s.ctx.Done():
		}
	}
}

// open returns a share-partition for the broker's own use.
func (s *Service) open(lookup *node.Lookup, name string, id model.ShardID) (*Partition, error) {
	found, err := lookup.Partition(s.o.Node.OwnRef(id.Topic), id.Partition)
	if err != nil {
		return nil, err
	}
	g := s.hold(name)
	defer s.release(g)
	return g.Partition(found)
}
