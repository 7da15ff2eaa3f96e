package replication

import (
	"log/slog"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// partition is this broker's replica of one partition. Unexported methods need the replicator's lock.
type partition struct {
	r     *Replicator
	id    model.ShardID
	topic string
	log   shardLog
	state cluster.Partition // that its role follows
	gone  bool

	leading
	following
	fault fault
}

// shardLog is a shard as a replica.Log, wherever moves between directories have taken it.
type shardLog struct{ *engine.Shard }

// Offsets implements replica.Log.
func (l shardLog) Offsets() (logStart, highWatermark, logEnd int64) {
	s := l.Current().State()
	return s.LogStart, s.HighWatermark, s.LogEnd
}

// EndOffsetForEpoch implements replica.Log.
func (l shardLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return l.Current().EndOffsetForEpoch(epoch)
}

// Cleaned implements replica.Log.
func (l shardLog) Cleaned() int64 { return l.Current().Cleaned() }

// Compacted implements replica.Log.
func (l shardLog) Compacted() bool { return l.Current().Config().CleanupCompact }

func (r *Replicator) addPartition(id model.ShardID, topic string) *partition {
	shard := r.o.Shard(id)
	if shard == nil {
		return nil
	}
	p := &partition{r: r, id: id, topic: topic, log: shardLog{shard}, state: cluster.Partition{Leader: cluster.NoLeader, LeaderEpoch: -1}}
	r.partitions[id] = p
	return p
}

func (p *partition) shard() *engine.Shard { return p.log.Current() }

// update takes the role that the image gives. While the log is being changed for the previous leader, finish does it.
func (p *partition) update() {
	r := p.r
	_, state := r.image.Partition(p.id)
	if state == nil || !slices.Contains(state.Replicas, r.o.Session.NodeID) || !r.image.Current(r.o.Session) {
		p.endEpoch()
		if state != nil { // waiting clients learn of a deleted topic when its shards are dropped
			p.shard().Follow(state.LeaderEpoch)
		}
		p.gone = true
		delete(r.partitions, p.id)
		return
	}
	if p.busy {
		return
	}
	previous := p.state
	if state.LeaderEpoch != previous.LeaderEpoch {
		p.endEpoch()
	}
	p.state = *state
	p.checkFault()
	switch {
	case state.Leader == r.o.Session.NodeID:
		p.lead(previous)
	case state.LeaderEpoch != previous.LeaderEpoch:
		p.shard().Follow(state.LeaderEpoch)
		p.pull()
	}
}

func (p *partition) endEpoch() {
	p.stopLeading()
	p.stopFollowing()
}

func (p *partition) sweep() {
	if p.gone || len(p.state.Replicas) == 1 {
		return
	}
	p.checkFault()
	if p.leader != nil {
		p.review()
	} else if p.fetcher == nil || p.log.Cleaned() != p.cleaned {
		p.pull()
	}
}

// report logs an event. A failure hits thousands of partitions at once, so a topic's first few stand for the rest.
func (p *partition) report(level slog.Level, message string, attributes ...any) {
	if level <= slog.LevelInfo && p.id.Partition >= 4 {
		level = slog.LevelDebug
	}
	p.r.o.Logger.Log(p.r.ctx, level, message, append([]any{"topic", p.topic, "partition", p.id.Partition}, attributes...)...)
}
