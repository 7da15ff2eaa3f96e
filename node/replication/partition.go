package replication

import (
	"log/slog"
	"math"
	"slices"
	"sync"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// partition is this broker's replica of one partition. Its unexported methods, except shard and locked, require mu to be held.
type partition struct {
	r     *Replicator
	id    model.ShardID
	topic string
	log   *shardLog

	mu      sync.Mutex
	state   cluster.Partition // the state that its current role is based on
	version uint64            // the version of the image that state came from
	gone    bool              // the replica is no longer this broker's, and has left Replicator.partitions

	leading
	following
	// inherited is the log end at which this broker took over from another. Further epochs of its own leave it alone.
	inherited int64
	fault     fault
	evacuated bool // it does not pull, because its directory is sick
}

// shardLog adapts a shard to replica.Log, following it across moves between directories.
type shardLog struct {
	*engine.Shard
	round *engine.Round // set under the partition's lock while a frame of pulls is handled
}

// SetReplicatedEnd implements replica.Log.
func (l *shardLog) SetReplicatedEnd(end int64) {
	if l.round != nil {
		l.round.SetReplicatedEnd(l.Shard, end)
	} else {
		l.Shard.SetReplicatedEnd(end)
	}
}

// Offsets implements replica.Log.
func (l *shardLog) Offsets() (logStart, highWatermark, logEnd int64) {
	s := l.Current().State()
	return s.LogStart, s.HighWatermark, s.LogEnd
}

// EndOffsetForEpoch implements replica.Log.
func (l *shardLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return l.Current().EndOffsetForEpoch(epoch)
}

// Cleaned implements replica.Log.
func (l *shardLog) Cleaned() int64 { return l.Current().Cleaned() }

// Compacted implements replica.Log.
func (l *shardLog) Compacted() bool { return l.Current().Config().CleanupCompact }

// addPartition registers a replica, which has no role yet. It returns nil if the shard does not exist.
func (r *Replicator) addPartition(id model.ShardID, topic string) *partition {
	shard := r.o.Shard(id)
	if shard == nil {
		return nil
	}

	p := &partition{
		r:     r,
		id:    id,
		topic: topic,
		log:   &shardLog{Shard: shard},
		state: cluster.Partition{Leader: cluster.NoLeader, LeaderEpoch: -1},
	}
	r.partitions.Store(id, p)
	return p
}

func (p *partition) shard() *engine.Shard { return p.log.Current() }

func (p *partition) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// diskJob runs job in the background without the partition's lock, and then done with it. A closing replicator may run neither.
func (p *partition) diskJob(job func() error, done func(error)) {
	r := p.r
	found, _ := r.diskJobs.LoadOrStore(p.shard().Store(), make(chan struct{}, diskJobsMax))
	slots := found.(chan struct{})

	r.spawn(func() {
		select {
		case slots <- struct{}{}:
			err := job()
			<-slots
			p.locked(func() { done(err) })
		case <-r.ctx.Done():
		}
	})
}

// currentImage returns the newest image, after updating the partition's role to match it. Apply may not have reached this
// partition yet, and the rules must not see a follower's new session together with the ISR of its old one.
func (p *partition) currentImage() *cluster.Image {
	image := p.r.image.Load()
	if image.Version != p.version {
		p.takeRole(image)
	}
	return image
}

func (p *partition) update() { p.takeRole(p.r.image.Load()) }

// takeRole makes the partition a leader or a follower according to image. While the log is being changed for the previous
// leader, that is left to resume. If the replica is no longer assigned here, or this broker's session was superseded, it
// unregisters the partition for good. It deletes no log.
func (p *partition) takeRole(image *cluster.Image) {
	if p.gone {
		return
	}

	r := p.r
	_, state := image.Partition(p.id)
	assigned := state != nil && slices.Contains(state.Replicas, r.o.Session.NodeID)
	if !assigned || !image.Current(r.o.Session) {
		p.endEpoch()
		if state != nil { // waiting clients learn of a deleted topic when its shards are dropped
			p.shard().Follow(state.LeaderEpoch)
		}
		p.gone = true
		r.partitions.Delete(p.id)
		return
	}
	if p.busy {
		return
	}

	previous := p.state
	if state.LeaderEpoch != previous.LeaderEpoch {
		// Another broker may have led in an epoch that this one has not seen.
		if p.leader == nil || state.Leader != previous.Leader || state.LeaderEpoch != previous.LeaderEpoch+1 {
			p.inherited = math.MaxInt64
		}
		p.endEpoch()
	}
	p.state = *state
	p.version = image.Version
	p.checkFault(image)

	switch {
	case state.Leader == r.o.Session.NodeID:
		p.lead(image, previous)
	case state.LeaderEpoch != previous.LeaderEpoch:
		p.shard().Follow(state.LeaderEpoch)
		p.pull()
	}
}

func (p *partition) endEpoch() {
	p.stopLeading()
	p.stopFollowing()
}

// sweep is a replica's periodic check for what raises no event: faults, stalls, lagging followers and progress of compaction.
func (p *partition) sweep() {
	if len(p.state.Replicas) == 1 {
		return
	}
	image := p.currentImage()
	if p.gone {
		return
	}

	p.checkFault(image)
	p.evacuate(image)
	if p.leader != nil {
		p.noteQueued()
		p.review(image)
	} else if p.fetcher == nil || p.log.Cleaned() != p.cleaned {
		// The follower has stopped pulling and may be able to resume, or its leader has yet to learn how far it has compacted.
		p.pull()
	}
}

// report logs an event. A failure hits thousands of partitions at once, so info events are logged at that level only for a
// topic's first few partitions.
func (p *partition) report(level slog.Level, message string, attributes ...any) {
	if level <= slog.LevelInfo && p.id.Partition >= 4 {
		level = slog.LevelDebug
	}
	p.r.o.Logger.Log(p.r.ctx, level, message, append([]any{"topic", p.topic, "partition", p.id.Partition}, attributes...)...)
}
