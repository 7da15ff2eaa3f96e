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
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.transactions {
		if t.Phase == txn.Ongoing {
			r.Aborted++
		}
	}
	clear(s.transactions)
	for id, g := range s.groups {
		g.staged = nil
		if err := g.dropMembers(now); err != nil {
			return r, err
		}
		for topic, t := range g.topics {
			for partition, o := range t.partitions {
				if last := end(model.ShardID{Topic: topic, Partition: partition}); o.Offset > last {
					o.Offset, o.LeaderEpoch = last, -1
					r.Lowered++
				}
				o.Committed = max(o.Committed, now) // Otherwise an old backup's offsets would expire at once.
				t.partitions[partition] = o
			}
		}
		for partition, p := range g.shares {
			if last := end(partition); p.Start > last {
				p.Start = last
				g.shares[partition] = p
				r.Lowered++
			}
		}
		s.forgetLocked(id, g)
	}
	return r, nil
}

func (g *stored) dropMembers(now int64) error {
	if g.generation > 0 {
		g.generation += recoveryEpochs
	}
	if g.classic != nil {
		g.classic = &Classic{ProtocolType: g.classic.ProtocolType, Generation: g.generation, Changed: now}
	}
	if g.managed == nil {
		return nil
	}
	k, _ := kindOf(g.kind)
	epoch := g.managed.Epoch() + recoveryEpochs
	g.managed = k.newState()
	_, err := applySteps(g.managed, k.empty(epoch))
	return err
}
