package delivery

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/model"
	"millrace/kafka/sharestate"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
)

// Group holds this node's share-partitions and sessions of one share group.
type Group struct {
	Name    string
	service *Service
	holders int // Reference count of sessions, share-partitions and callers. Guarded by Service.mu.
	config  atomic.Pointer[groupConfig]

	released time.Duration // When a session or caller last let go of it. Guarded by Service.mu.

	mu         sync.RWMutex
	partitions map[model.ShardID]*Partition
	sessions   map[string]*Session // by member id
	served     model.ShardID       // Turn.Served of the session that ended last; new sessions continue from it.
}

type groupConfig struct {
	config.Share
	image    *cluster.Image
	settings *config.Resolver
}

// hold returns a group, creating it if necessary, and keeps it alive until release.
func (s *Service) hold(name string) *Group {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[name]
	if g == nil {
		g = &Group{Name: name, service: s, partitions: map[model.ShardID]*Partition{}, sessions: map[string]*Session{}}
		s.groups[name] = g
	}
	g.holders++
	return g
}

func (s *Service) release(g *Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g.released = s.now()
	s.releaseLocked(g)
}

func (s *Service) releaseLocked(g *Group) {
	g.holders--
	if g.holders == 0 {
		delete(s.groups, g.Name)
	}
}

// Config returns the settings in force, which must not be changed.
func (g *Group) Config() *config.Share {
	n := g.service.o.Node
	c, image, settings := g.config.Load(), n.Image(), n.Settings()
	if c == nil || c.image != image || c.settings != settings {
		c = &groupConfig{n.ShareConfig(g.Name), image, settings}
		g.config.Store(c)
	}
	return &c.Share
}

// Partition returns the group's state in a partition that this node leads, or ErrUnassigned. It does not block: the state may
// still be loading.
func (g *Group) Partition(found node.Partition) (*Partition, error) {
	id := found.Shard.ID()
	for {
		g.mu.RLock()
		p := g.partitions[id]
		g.mu.RUnlock()
		switch {
		case p == nil:
			if err := g.add(id, found); err != nil {
				return nil, err
			}
		case p.current(found):
			if p.topic.Load() != found.Config {
				p.topic.Store(found.Config)
			}
			return p, nil
		case found.LeaderEpoch < p.found.LeaderEpoch:
			return nil, node.ErrNotLeader
		default:
			p.drop()
		}
	}
}

func (g *Group) add(id model.ShardID, found node.Partition) error {
	s := g.service
	resets := s.resets.Load()
	entry, ok := s.o.Groups.SharePartition(g.Name, id.Topic, id.Partition)
	if !ok {
		return ErrUnassigned
	}
	p := &Partition{
		service: s, group: g, id: id, found: found, entry: entry,
		key: sharestate.Key(g.Name, id), attempted: make(chan struct{}),
	}
	p.resets.Store(resets)
	s.mu.Lock()
	defer s.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.partitions[id] == nil {
		g.partitions[id], s.byShard[found.Shard] = p, append(s.byShard[found.Shard], p)
		g.holders++
		found.Shard.Watch(s.sink)
		s.load(p)
	}
	return nil
}

// holds reports whether a member has a lock in any partition that this node leads.
func (g *Group) holds(member string) bool {
	g.mu.RLock()
	partitions := slices.Collect(maps.Values(g.partitions))
	g.mu.RUnlock()
	return slices.ContainsFunc(partitions, func(p *Partition) bool { return p.holds(member) })
}

// drop unloads a share-partition and wakes all fetches that wait on it.
func (p *Partition) drop() { p.dropIf(func() bool { return true }) }

// dropIf is drop if wanted, which is called with Service.mu, Group.mu and p.mu held, returns true.
func (p *Partition) dropIf(wanted func() bool) {
	s, g, shard := p.service, p.group, p.found.Shard
	s.mu.Lock()
	defer s.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if g.partitions[p.id] != p || !wanted() {
		return
	}
	delete(g.partitions, p.id)
	s.releaseLocked(g)
	s.byShard[shard] = slices.DeleteFunc(s.byShard[shard], func(other *Partition) bool { return other == p })
	if len(s.byShard[shard]) == 0 {
		delete(s.byShard, shard)
		shard.Unwatch(s.sink)
	}
	p.endAttemptLocked()
	if p.window != nil {
		s.retired.Add(p.window.Tally)
		p.timer.Stop()
		p.countRunsLocked(0)
	}
	for p.window, p.dropped = nil, true; p.first != nil; {
		p.wakeLocked(p.first)
	}
}
