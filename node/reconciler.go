package node

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
)

// reconciler makes the engine's shards follow the cluster state: those that this node is a replica of exist, with the
// epoch and configs of their topic; others do not.
type reconciler struct {
	nodeID  int32
	dirs    *datadir.Set
	log     *slog.Logger
	started bool // the first delta, which holds everything from before the start, was applied

	// Deleting shards and fsyncing the placement of new ones wait for the disk, which the goroutine that applies Raft
	// entries must not do. Both are queued for run.
	mu      sync.Mutex
	dropped []model.ShardID
	made    bool
	wake    chan struct{}
	stop    chan struct{} // closed by close
	ended   sync.WaitGroup
}

func newReconciler(nodeID int32, dirs *datadir.Set, log *slog.Logger) *reconciler {
	r := &reconciler{nodeID: nodeID, dirs: dirs, log: log, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	r.ended.Go(r.run)
	return r
}

func (r *reconciler) apply(d cluster.Delta, settings *config.Resolver) {
	for _, change := range d.Topics {
		r.follow(change, settings)
	}
	if d.BrokerConfigs { // they hold the defaults of every topic
		d.Image.Topics(func(t *cluster.Topic) bool {
			r.follow(cluster.TopicChange{Old: t, New: t}, settings)
			return true
		})
	}
	r.started = true
}

func (r *reconciler) follow(change cluster.TopicChange, resolver *config.Resolver) {
	if change.Old != nil {
		for p := range change.Old.Partitions {
			if change.New == nil || !r.hosts(change.New, int32(p)) {
				r.drop(model.ShardID{Topic: change.Old.ID, Partition: int32(p)})
			}
		}
	}
	if change.New == nil {
		return
	}
	settings := resolver.Topic(change.New.Configs)
	for p := range change.New.Partitions {
		if r.hosts(change.New, int32(p)) {
			r.ensure(change.New, int32(p), settings)
		}
	}
}

func (r *reconciler) hosts(t *cluster.Topic, partition int32) bool {
	p := t.Partition(partition)
	return p != nil && slices.Contains(p.Replicas, r.nodeID)
}

func (r *reconciler) ensure(t *cluster.Topic, partition int32, settings *config.Topic) {
	id, epoch := model.ShardID{Topic: t.ID, Partition: partition}, t.Partitions[partition].LeaderEpoch
	if sh := r.dirs.Shard(id); sh != nil {
		sh.Lead(epoch, engine.Unreplicated)
		sh.SetConfig(settings)
		return
	}
	if _, err := r.dirs.Ensure(id, engine.ShardSpec{TopicName: t.Name, LeaderEpoch: epoch, Config: settings}, !r.started); err != nil {
		// Clients get an error for this partition; the others go on.
		r.log.Error("partition cannot be served", "topic", t.Name, "partition", partition, "shard", id.String(), "err", err)
	}
	r.later(func() { r.made = true })
}

func (r *reconciler) drop(id model.ShardID) {
	r.later(func() { r.dropped = append(r.dropped, id) })
}

// later notes what run is to do.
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
		ids, made := r.dropped, r.made
		r.dropped, r.made = nil, false
		r.mu.Unlock()
		if made {
			r.dirs.SyncRecords(r.log)
		}
		if err := r.dirs.Drop(ids); err != nil {
			r.log.Error("shards not deleted; the next start does it", "err", err)
		}
	}
}

// close waits for the queued work. Changes that arrive later are carried out by the next start.
func (r *reconciler) close() {
	close(r.stop)
	r.ended.Wait()
}

// RemoveOrphans deletes the shards on disk whose topics were deleted. A shard with records whose topic the cluster state
// has never heard of is only set aside, since the state may be older than the shard.
func (n *Node) RemoveOrphans() error {
	deleted := n.Image().Deleted()
	gone := make(map[model.TopicID]bool, len(deleted))
	for _, id := range deleted {
		gone[id] = true
	}
	orphans := 0
	for _, store := range n.Dirs.Stores() {
		orphans += len(store.Orphans())
		if err := store.SetOrphansAside(func(id model.TopicID) bool { return gone[id] }); err != nil {
			return fmt.Errorf("set shards of deleted topics aside: %w", err)
		}
	}
	if orphans > 0 {
		n.Logger.Info("shards of topics that do not exist taken away", "shards", orphans)
	}
	return nil
}
