package group

import (
	"millrace/engine/model"
	"millrace/kafka/txn"
)

// recoveryEpochs is how far a restore moves generations and group epochs past those that members may have seen since the backup.
const recoveryEpochs = 10_000

// Recovered says what Store.Recover changed.
type Recovered struct {
	Lowered int // Offsets that were lowered to the log end.
	Aborted int // Open transactions that were discarded.
}

// Recover adjusts the state to logs that were restored from a backup; end returns each log's end offset. It runs offline, and
// now is in Unix milliseconds. Offsets beyond a log's end are lowered to it. Groups lose their members, and all transactional
// IDs are deleted with their staged offsets, so that a client that outlived the cluster cannot commit anything based on lost
// records.
func (s *Store) Recover(now int64, end func(model.ShardID) int64) (r Recovered, err error) {
	ids := s.IDs()
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.transactions.All() {
		if t.Phase == txn.Ongoing {
			r.Aborted++
		}
	}
	s.transactions = txn.NewTable()
	for _, id := range ids {
		s.editLocked(id, func(g *stored) {
			s.dropStagedLocked(id, g, func(model.TopicID) bool { return true })
			r.Lowered += s.lowerLocked(g, now, end)
			err = g.dropMembers(now)
		})
		if err != nil {
			return r, err
		}
	}
	return r, nil
}

// lowerLocked returns how many offsets of the group it has lowered.
func (s *Store) lowerLocked(g *stored, now int64, end func(model.ShardID) int64) (lowered int) {
	for _, p := range g.placesIn(func(model.TopicID) bool { return true }) {
		o, _ := g.offsets.get(p.Topic, p.Partition)
		if last := end(model.ShardID{Topic: p.Topic, Partition: p.Partition}); o.Offset > last {
			o.Offset, o.LeaderEpoch = last, -1
			lowered++
		}
		o.Committed = max(o.Committed, now) // Otherwise an old backup's offsets would expire at once.
		s.putOffsetLocked(g, p, o)
	}
	for partition, p := range g.shares {
		if last := end(partition); p.Start > last {
			p.Start = last
			g.shares[partition] = p
			lowered++
		}
	}
	return lowered
}

func (g *stored) dropMembers(now int64) error {
	if g.generation > 0 {
		g.generation += recoveryEpochs
	}
	if g.classic != nil {
		g.setClassic(&Classic{ProtocolType: g.classic.ProtocolType, Generation: g.generation, Changed: now})
	}
	if g.managed == nil {
		return nil
	}
	return g.setEmpty(g.managed.epoch + recoveryEpochs)
}
