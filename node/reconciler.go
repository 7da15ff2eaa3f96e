package node

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// reconciler keeps the engine's shards in line with the cluster state. It creates a shard for each partition that this node is
// a replica of, updates its leader epoch and configs, and deletes all other shards. Those
// that were reassigned are only set aside, until the new replicas have verified their records.
type reconciler struct {
	node    *Node
	started bool // Set once the first delta, which holds the whole state at startup, has been applied.

	// Deleting shards and fsyncing the placement of new ones wait for the disk, which the goroutine that applies Raft
	// entries must not do. Both are queued for run.
	mu       sync.Mutex
	dropping map[model.ShardID]bool // Shards to delete. True if reassigned here meanwhile, to be recreated afterwards.
	moved    map[model.ShardID]bool // Those of them whose topic remains.
	made     bool                   // Set if shards were created whose placement is not yet fsynced.
	wake     chan struct{}
	stop     chan struct{} // closed by close
	ended    sync.WaitGroup

	removed atomic.Uint64 // The version of the last image that has deleted a topic, or taken a replica from this broker.
}

func newReconciler(n *Node) *reconciler {
	r := &reconciler{node: n, dropping: map[model.ShardID]bool{}, moved: map[model.ShardID]bool{},
		wake: make(chan struct{}, 1), stop: make(chan struct{})}
	r.ended.Go(r.run)
	return r
}

func (r *reconciler) apply(d cluster.Delta, settings *config.Resolver) {
	changes := d.Topics
	if d.BrokerConfigs { // Broker configs hold the defaults of every topic.
		changes = slices.Concat(changes, everyTopic(d.Image).Topics)
	}
	for _, change := range changes {
		if dropped := r.follow(change, settings); dropped || change.New == nil {
			r.removed.Store(d.Image.Version)
		}
	}
	r.started = true
}

func (r *reconciler) follow(change cluster.TopicChange, resolver *config.Resolver) (dropped bool) {
	if change.Old != nil {
		for p := range change.Old.Partitions {
			if r.hosts(change.Old, int32(p)) && (change.New == nil || !r.hosts(change.New, int32(p))) {
				r.drop(model.ShardID{Topic: change.Old.ID, Partition: int32(p)}, change.New != nil)
				dropped = true
			}
		}
	}
	if change.New == nil {
		return dropped
	}
	settings := shardConfig(resolver, change.New)
	for p := range change.New.Partitions {
		if r.hosts(change.New, int32(p)) {
			r.ensure(change.New, int32(p), settings)
		}
	}
	return dropped
}

func (r *reconciler) hosts(t *cluster.Topic, partition int32) bool {
	p := t.Partition(partition)
	return p != nil && slices.Contains(p.Replicas, r.node.ID)
}

func (r *reconciler) ensure(t *cluster.Topic, partition int32, settings *config.Topic) {
	id, epoch := model.ShardID{Topic: t.ID, Partition: partition}, t.Partitions[partition].LeaderEpoch
	if r.afterDrop(id) {
		return
	}
	if sh := r.node.Dirs.Shard(id); sh != nil {
		sh.SetConfig(settings)
		r.leadAlone(sh, epoch)
		return
	}
	spec := engine.ShardSpec{TopicName: t.Name, LeaderEpoch: epoch, Config: settings, Replicated: r.node.Clustered()}
	if _, err := r.node.Dirs.Ensure(id, spec, !r.started); err != nil {
		// Clients get an error for this partition; the others are unaffected.
		r.node.Logger.Error("partition cannot be served", "topic", t.Name, "partition", partition, "shard", id.String(), "err", err)
	}
	if sh := r.node.Dirs.Shard(id); sh != nil && settings.RemoteStorage {
		r.leadAlone(sh, epoch)
	}
	r.later(func() { r.made = true })
}

// leadAlone sets the role of a shard on a standalone broker. In a cluster, replication sets it.
func (r *reconciler) leadAlone(sh *engine.Shard, epoch int32) {
	switch {
	case r.node.Clustered():
	case r.node.Tier.Ready(sh):
		sh.Lead(epoch, engine.Unreplicated)
	case sh.Leads(): // Package tier makes it the leader again once it is ready.
		sh.Follow(epoch)
	}
}

func (r *reconciler) drop(id model.ShardID, moved bool) {
	r.later(func() {
		if r.dropping[id] = false; moved {
			r.moved[id] = true //rule: a moved log waits to be verified
		}
	})
}

// retiring counts the reassigned shards that are not set aside yet.
func (r *reconciler) retiring() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.moved)
}

// afterDrop reports whether a shard's previous copy is still being deleted. If so, it schedules the shard to be recreated
// afterwards.
func (r *reconciler) afterDrop(id model.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, dropping := r.dropping[id]
	if dropping {
		r.dropping[id] = true
	}
	return dropping
}

// shard returns a shard that is not about to be deleted, or nil.
func (r *reconciler) shard(id model.ShardID) *engine.Shard {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, dropping := r.dropping[id]; dropping {
		return nil
	}
	return r.node.Dirs.Shard(id)
}

func (r *reconciler) dropped(ids []model.ShardID) {
	again := false
	r.mu.Lock()
	for _, id := range ids {
		again = again || r.dropping[id]
		delete(r.dropping, id)
		delete(r.moved, id)
	}
	r.mu.Unlock()
	if again {
		r.node.Cluster.Between(func(image *cluster.Image) { r.node.onChange(everyTopic(image)) })
	}
}

// later calls note under r.mu to queue work, and wakes run.
func (r *reconciler) later(note func()) {
	r.mu.Lock()
	note()
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run deletes the queued shards and fsyncs the placement of new ones, until close.
func (r *reconciler) run() {
	for stopped := false; !stopped; {
		select {
		case <-r.wake:
		case <-r.stop:
			stopped = true
		}
		r.mu.Lock()
		ids, moved, made := slices.Collect(maps.Keys(r.dropping)), maps.Clone(r.moved), r.made
		r.made = false
		r.mu.Unlock()
		if made {
			r.node.Dirs.SyncRecords(r.node.Logger)
		}
		if err := r.node.Dirs.Drop(ids, moved); err != nil {
			r.node.Logger.Error("shards not deleted; the next start does it", "err", err)
		}
		r.dropped(ids)
	}
}

// close waits for the queued work. Changes that arrive later are carried out by the next start.
func (r *reconciler) close() {
	close(r.stop)
	r.ended.Wait()
}

// RemoveOrphans deletes the shards on disk whose topics were deleted, and sets aside those that were reassigned to other brokers.
// A shard with records that the cluster state has never heard of is kept for good, since the state may be older than the shard.
func (n *Node) RemoveOrphans() error {
	image, deleted := n.Image(), map[model.TopicID]bool{}
	for _, id := range image.Deleted() {
		deleted[id] = true
	}
	current := n.Clustered() && image.KnowsReplicasOf(n.ID)
	fate := func(id model.ShardID) engine.Fate {
		if deleted[id.Topic] {
			return engine.FateDeleted
		} else if _, p := image.Partition(id); p != nil && current {
			return engine.FateMoved //rule: a moved log waits to be verified; off: engine.FateDeleted
		}
		return engine.FateUnknown
	}
	orphans := 0
	for _, store := range n.Dirs.Stores() {
		orphans += len(store.Orphans())
		if err := store.SetOrphansAside(fate); err != nil {
			return fmt.Errorf("set shards of deleted topics aside: %w", err)
		}
	}
	if orphans > 0 {
		n.Logger.Info("removed shards of topics that do not exist", "shards", orphans)
	}
	return nil
}
