package node

import (
	"maps"
	"slices"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/auth"
	"millrace/node/tier"
)

const (
	viewsMax          = 1 << 16 // Topics cached per Lookup. At the limit the cache is cleared.
	topicNameBytesMax = 249
)

// TopicRef is a topic as a client names it.
type TopicRef struct {
	Name []byte
	ID   model.TopicID
	ByID bool // Selects the topic by ID rather than by Name.

	// The requested operation and the client that requests it. With an authorizer, a Lookup refuses a nil Session.
	Operation acl.Operation
	Session   *auth.Session
}

// Find returns the topic, or ErrDenied, ErrUnknownTopic or ErrUnknownTopicID.
func (r TopicRef) Find(image *cluster.Image) (*cluster.Topic, error) {
	topic, err := r.find(image)
	if r.Session.Restricted() && !r.authorized(topic) {
		return nil, ErrDenied
	}
	return topic, err
}

func (r *TopicRef) find(image *cluster.Image) (*cluster.Topic, error) {
	if r.ByID {
		if t := image.TopicByID(r.ID); t != nil {
			return t, nil
		}
		return nil, ErrUnknownTopicID
	}
	if len(r.Name) <= topicNameBytesMax { // a longer name would be hashed again for each of its partitions
		if t := image.TopicByName(r.Name); t != nil {
			return t, nil
		}
	}
	return nil, ErrUnknownTopic
}

func (r *TopicRef) names(t *cluster.Topic) bool {
	if r.ByID {
		return r.ID == t.ID
	}
	return string(r.Name) == t.Name
}

// Partition is what a request needs to know of one partition.
type Partition struct {
	Shard       *engine.Shard
	Topic       *cluster.Topic
	Config      *config.Topic // The effective settings.
	Leader      int32
	LeaderEpoch int32
	UnderMinISR bool // acks=all is refused

	tiers *tier.Service // nil unless the topic is tiered
}

// Log returns the partition's whole log, which is what readers use. The shard has only the local part.
func (p Partition) Log() tier.Log { return p.tiers.Log(p.Shard, p.tiers != nil) }

// Log is like Partition.Log, for any replica.
func (n *Node) Log(shard *engine.Shard) tier.Log {
	return n.Tier.Log(shard, shard.Config().RemoteStorage)
}

// State reads the watermarks and checks the leader epoch that the client knows; -1 is unchecked (KIP-320). The errors
// are the engine's: ErrShardDeleted, ErrStorage, ErrFencedEpoch, ErrUnknownEpoch.
func (p Partition) State(knownEpoch int32) (engine.State, error) {
	switch state := p.Log().State(); {
	case state.Deleted:
		return state, engine.ErrShardDeleted
	case state.Quarantined:
		return state, engine.ErrStorage
	case knownEpoch == -1 || knownEpoch == state.LeaderEpoch:
		return state, nil
	case knownEpoch < state.LeaderEpoch:
		return state, engine.ErrFencedEpoch
	default:
		return state, engine.ErrUnknownEpoch
	}
}

// Lookup finds the partitions that this broker serves. It never blocks, and belongs to one goroutine at a time.
type Lookup struct {
	node  *Node
	views map[model.TopicID]*topicView // If nil, only last is cached.
	last  *topicView                   // The most recent view. Requests list a topic's partitions consecutively.
	image *cluster.Image               // The image in which last was found.
	swept uint64                       // The version of the image by which views was last swept.
}

// topicView is one version of a topic under one version of the settings.
type topicView struct {
	topic    *cluster.Topic
	settings *config.Resolver
	config   *config.Topic
	granted  [2]auth.Stamp   // The sessions last granted read and write access.
	minISR   cluster.MinISR  // min.insync.replicas according to Lookup.image.
	shards   []*engine.Shard // by partition, filled on demand; nil without a cache
}

// Lookup returns a Lookup for one request.
func (n *Node) Lookup() Lookup { return Lookup{node: n} }

// CachedLookup returns a Lookup for an event loop, which neither allocates nor locks in the steady state.
func (n *Node) CachedLookup() Lookup {
	return Lookup{node: n, views: make(map[model.TopicID]*topicView)}
}

// Partition returns a partition that this broker leads and the client may use, or one of this package's errors. With
// ErrNotLeader, every field but Shard is set.
func (l *Lookup) Partition(topic TopicRef, index int32) (Partition, error) {
	v, err := l.view(&topic)
	if l.node.Config.Access.Authorizer && !v.admits(&topic) {
		return Partition{}, ErrDenied
	}
	if err != nil {
		return Partition{}, err
	}
	assigned := v.topic.Partition(index)
	if assigned == nil {
		return Partition{}, ErrUnknownPartition
	}
	p := Partition{Topic: v.topic, Config: v.config, LeaderEpoch: assigned.LeaderEpoch, UnderMinISR: assigned.UnderMinISR(v.minISR),
		Leader: l.node.LeaderOf(model.ShardID{Topic: v.topic.ID, Partition: index}, assigned)}
	if v.config.RemoteStorage {
		p.tiers = l.node.Tier
	}
	if p.Leader == l.node.ID {
		if shard := l.shard(v, index); shard != nil && shard.Leads() {
			p.Shard = shard
			return p, nil
		}
	}
	return p, ErrNotLeader
}

// AnyReplica is Partition for a client that accepts any copy, however far behind.
func (l *Lookup) AnyReplica(topic TopicRef, index int32) (Partition, error) {
	p, err := l.Partition(topic, index)
	if err == ErrNotLeader && l.node.Clustered() && slices.Contains(p.Topic.Partition(index).Replicas, l.node.ID) {
		p.Shard = l.shard(l.last, index)
		if p.Shard != nil {
			return p, nil
		}
	}
	return p, err
}

// InSyncReplica is Partition for a reader that accepts a follower. A follower that is out of sync, or cannot know whether
// it is, would leave its readers waiting for records that it never gets.
func (l *Lookup) InSyncReplica(topic TopicRef, index int32) (Partition, error) {
	p, err := l.AnyReplica(topic, index)
	if err == nil && (l.node.CutOff() || !slices.Contains(p.Topic.Partition(index).ISR, l.node.ID)) {
		p.Shard, err = nil, ErrNotLeader
	}
	return p, err
}

// CutOff reports whether this member has had no contact with a controller for a session timeout, so its image may be stale.
func (n *Node) CutOff() bool { return n.Control != nil && !n.Control.Leased() }

func (l *Lookup) view(ref *TopicRef) (*topicView, error) {
	// The settings must not be newer than the image, or they would misread a topic that a raise of the level migrates.
	settings := l.node.Settings()
	image := l.node.Image()
	if v := l.last; l.image == image && v.settings == settings && ref.names(v.topic) {
		return v, nil
	}
	if l.swept < l.node.reconciler.removed.Load() { // A view would keep a deleted topic's shards in memory.
		maps.DeleteFunc(l.views, func(id model.TopicID, v *topicView) bool { return image.TopicByID(id) != v.topic })
		l.swept, l.last, l.image = image.Version, nil, nil
	}
	topic, err := ref.find(image)
	if err != nil {
		return nil, err
	}
	v := l.views[topic.ID]
	if v == nil || v.topic != topic || v.settings != settings {
		v = &topicView{topic: topic, settings: settings, config: settings.For(topic.Name).Topic(topic.Configs)}
		if len(l.views) >= viewsMax {
			clear(l.views)
		}
		if l.views != nil {
			v.shards = make([]*engine.Shard, len(topic.Partitions))
			l.views[topic.ID] = v
		}
	}
	if l.node.Clustered() {
		v.minISR = image.MinISR(topic)
	}
	l.last, l.image = v, image
	return v, nil
}

func (l *Lookup) shard(v *topicView, index int32) *engine.Shard {
	if v.shards == nil {
		return l.node.Replica(v.topic.ID, index)
	}
	if sh := v.shards[index]; sh == nil || sh.Gone() { // it may have moved to another directory
		v.shards[index] = l.node.Replica(v.topic.ID, index)
	}
	return v.shards[index]
}

// Replica returns this broker's copy of a partition whoever leads it, nil if there is none. It is for reports of sizes
// and lag; records are served through a Lookup.
func (n *Node) Replica(topic model.TopicID, index int32) *engine.Shard {
	return n.Dirs.Shard(model.ShardID{Topic: topic, Partition: index})
}
