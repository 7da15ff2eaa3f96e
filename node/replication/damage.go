package replication

import (
	"millrace/engine"
	"millrace/engine/model"
)

// addPlaceholders answers a pull that has reached damage. Once that cannot be repaired, the follower gets placeholders and goes on,
// so that a few lost records cannot keep a partition below min.insync.replicas. While an intact copy is being looked for, it adds
// nothing and leaves the pull to the next sweep.
func (s *sender) addPlaceholders(at *pendingPull, job *read, d engine.Damage) {
	if d.State == engine.DamageRepairing {
		at.postpone()
		return
	}
	if s.awaitsSuccessor(job.id, job.shard, d) { //rule: damage that is not committed is not copied; off: false
		at.postpone()
		return
	}

	placeholders, err := job.shard.Placeholders(d, max(d.Base, job.from), d.End)
	switch {
	case job.shard.State().LeaderEpoch != job.epoch: // The pull has ended with its leader epoch.
	case err != nil:
		at.postpone()
	default:
		s.announce(job, len(placeholders))
		s.buf = append(s.buf, placeholders...)
	}
}

// awaitsSuccessor reports whether placeholders would commit damaged records that a new leader could truncate. The leader yields
// instead, and the producer sends them to its successor.
func (s *sender) awaitsSuccessor(id model.ShardID, shard *engine.Shard, d engine.Damage) bool {
	image := s.r.image.Load()
	_, p := image.Partition(id)
	return d.End > shard.State().HighWatermark && (p == nil || image.CanResign(p, s.r.o.Session.NodeID))
}
