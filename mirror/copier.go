package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/logs"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

const (
	// tick is how often the copier checks its partitions, and the minimum time between two Metadata requests.
	tick = 250 * time.Millisecond
	// routesAgeMax is how often the source's leaders and its cluster id are refreshed when nothing has failed.
	routesAgeMax = 5 * time.Second
	// warnEvery limits how often a persistent problem is logged.
	warnEvery = time.Minute
)

// mirrored is a mirror partition that this node leads.
type mirrored struct {
	id       model.ShardID
	at       topicPartition
	sourceID model.TopicID
	route    route // used only by the copier's goroutine

	mu sync.Mutex
	progress
}

// progress is what fetchers have found out about a partition.
type progress struct {
	sourceStart, sourceEnd int64     // -1 if unknown
	current                time.Time // when the log was last level with the source; zero if never under this leader
	fresh                  time.Time // like current, but an uninterrupted initial copy counts too
	problem                error     // an error that may be transient
	keeps                  bool      // the log keeps records that the source has deleted; see cursor.followStart
	halt                   string    // why the topic has to stop
}

func (p *mirrored) update(change func(*progress)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.progress)
}

func (p *mirrored) read() progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.progress
}

func (p *mirrored) setProblem(err error) { p.update(func(p *progress) { p.problem = err }) }

// copier distributes the mirror partitions that this node leads among fetchers.
type copier struct {
	*Service
	wake        signal
	sink        int
	staleRoutes atomic.Bool
	limiter     limiter
	meter       meter
	partitions  atomic.Pointer[map[model.ShardID]*mirrored] // replaced as a whole

	// Owned by run.
	image    *cluster.Image
	source   *source
	fetchers map[int32]*fetcher
	routed   time.Time
	warnings logs.Limiter
}

func newCopier(s *Service) *copier {
	c := &copier{Service: s, wake: newSignal(), sink: s.node.AddSink(engine.DirectSink{}), fetchers: map[int32]*fetcher{}}
	c.partitions.Store(&map[model.ShardID]*mirrored{})
	return c
}

func (c *copier) run(ctx context.Context) {
	defer c.disconnect()
	for ctx.Err() == nil {
		if image := c.node.Image(); image != c.image && image.Mirror != nil {
			c.follow(image)
		}
		if len(*c.partitions.Load()) == 0 {
			c.disconnect()
			select {
			case <-c.wake:
			case <-ctx.Done():
			}
			continue
		}
		c.upkeep(ctx)
		if c.staleRoutes.Swap(false) || time.Since(c.routed) > routesAgeMax {
			c.reroute(ctx)
		}
		c.meter.sample()
		sleep.For(ctx, tick)
	}
}

// follow updates the set of partitions to those that this node leads in image.
func (c *copier) follow(image *cluster.Image) {
	old, led, leaders := *c.partitions.Load(), map[model.ShardID]*mirrored{}, map[int32]bool{}
	for _, t := range topicsWhere(image, (*cluster.Topic).Mirroring) {
		for i := range t.Partitions {
			id, leader := model.ShardID{Topic: t.ID, Partition: int32(i)}, t.Partitions[i].Leader
			if t.Following() && leader != cluster.NoLeader {
				leaders[leader] = true
			}
			if leader != c.node.ID {
				continue
			}
			led[id] = old[id]
			if led[id] == nil {
				led[id] = &mirrored{id: id, at: topicPartition{t.Name, id.Partition}, sourceID: t.Mirror.SourceID, route: route{-1, -1},
					progress: progress{sourceStart: -1, sourceEnd: -1, fresh: t.Mirror.Current}}
			}
		}
	}
	if c.source != nil && !c.source.is(image.Mirror.MirrorSource) {
		c.disconnect()
	}
	if c.source == nil || !maps.Equal(old, led) {
		c.staleRoutes.Store(true)
	}
	c.image = image
	c.partitions.Store(&led)
	c.limiter.set(image.Mirror.BytesPerSecond, len(leaders))
}

func (c *copier) disconnect() {
	c.assign(nil)
	c.source.close()
	c.source = nil
}

// reroute asks the source for the partitions' leaders, and reassigns the partitions to fetchers.
func (c *copier) reroute(ctx context.Context) {
	c.routed = time.Now()
	partitions, topics := *c.partitions.Load(), map[model.TopicID]*cluster.Topic{}
	for id := range partitions {
		topics[id.Topic] = c.image.TopicByID(id.Topic)
	}
	var md *metadata
	var err error
	if c.source == nil {
		c.source, err = c.connect(c.image.Mirror.MirrorSource, kgo.BrokerMaxReadBytes(responseBytesMax))
	}
	if err == nil {
		md, err = c.source.metadata(ctx, namesOf(slices.Collect(maps.Values(topics))))
	}
	failures, routes := map[model.TopicID]error{}, map[topicPartition]route{}
	for id, t := range topics {
		failures[id] = err
		if err != nil {
			continue
		}
		origin, err := md.origin(t)
		failures[id] = err
		if err == nil {
			maps.Copy(routes, routesOf(origin))
		}
	}
	byBroker := map[int32][]assignment{}
	for id, p := range partitions {
		// A broker that lags may name an earlier leader, whose log could be shorter than ours (KIP-320).
		if r, listed := routes[p.at]; listed && r.epoch >= p.route.epoch {
			p.route = r
		} else if listed && p.read().problem != nil {
			p.route = r // the source may have been restored to an earlier state, which the cursor must see
		}
		failure := failures[id.Topic]
		if err != nil && !errors.Is(err, errOtherCluster) && c.fetchers[p.route.broker] != nil {
			failure = nil // the broker that was asked may be the only one that is down
			c.staleRoutes.Store(true)
		}
		if failure == nil && p.route.broker < 0 {
			failure = errors.New("it has no leader on the source")
		}
		if failure == nil {
			byBroker[p.route.broker] = append(byBroker[p.route.broker], assignment{p, p.route.epoch})
		} else if topics[id.Topic].Following() {
			p.setProblem(failure)
			c.staleRoutes.Store(true)
		}
	}
	c.assign(byBroker)
}

// assign starts and stops fetchers.
func (c *copier) assign(byBroker map[int32][]assignment) {
	for broker, f := range c.fetchers {
		if byBroker[broker] == nil {
			f.close()
			delete(c.fetchers, broker)
		}
	}
	for broker, list := range byBroker {
		if c.fetchers[broker] == nil {
			c.fetchers[broker] = startFetcher(c, broker, list)
		} else {
			c.fetchers[broker].assigned.Store(&list)
		}
	}
}

// upkeep does the slow work that would block a fetcher: it stops topics and advances log start offsets.
func (c *copier) upkeep(ctx context.Context) {
	for id, p := range *c.partitions.Load() {
		t, shard, known := c.node.Image().TopicByID(id.Topic), c.node.Replica(id.Topic, id.Partition), p.read()
		if t == nil || !t.Following() || shard == nil || ctx.Err() != nil {
			continue
		}
		var err error
		if known.halt != "" {
			if err = c.stop(ctx, t, fmt.Sprintf("partition %d: %s", id.Partition, known.halt)); err != nil {
				return // the next would wait for the same quorum
			}
		} else if shard.Leads() {
			err = c.node.Log(shard).FollowLogStart(ctx, known.sourceStart)
		}
		err = errors.Join(known.problem, err)
		if err != nil && c.warnings.Due(warnEvery) {
			c.o.Logger.Warn("mirror partition is held up; `millrace mirror status` shows all",
				"topic", t.Name, "partition", id.Partition, "err", err)
		}
	}
}
