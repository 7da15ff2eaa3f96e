package delivery

import (
	"context"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/kafka/group"
	"millrace/node/backup"
)

const (
	checkpointsPerCommand = 256
	checkpointTimeout     = 10 * time.Second
)

// checkpointForever periodically copies start offsets to the group store, because a backup includes that store but not the
// share state topic. After a restore, a share-partition redelivers from its last checkpoint.
func (s *Service) checkpointForever() {
	s.o.Node.Tier.OnCheckpoint(s.checkpoint)
	for sleep.For(s.ctx, backup.Interval(s.o.Node.Settings().Tiering().UploadInterval)) {
		if err := s.checkpoint(s.ctx); err != nil {
			s.warn("cannot back up the start offsets of share groups, retrying", "err", err)
		}
	}
}

func (s *Service) checkpoint(ctx context.Context) error {
	for changes := range slices.Chunk(s.checkpoints(), checkpointsPerCommand) {
		ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
		_, err := s.o.Node.Raft.Propose(ctx, s.o.GroupCode, group.AppendCommand(nil, changes))
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) checkpoints() (changes []group.Change) {
	for _, p := range s.all() {
		if change, due := p.checkpoint(); due {
			changes = append(changes, change)
		}
	}
	return changes
}

// checkpoint returns the start offset if it has moved, and if a restore can bring the partition's records back.
func (p *Partition) checkpoint() (change group.Change, due bool) {
	if !p.found.Shard.Config().RemoteStorage {
		return change, false
	}
	entry, _ := p.service.o.Groups.SharePartition(p.group.Name, p.id.Topic, p.id.Partition)
	status := p.status()
	due = !status.Unknown && status.Start >= 0 && status.Start != entry.Start
	return group.ShareCheckpoint(p.group.Name, p.id, p.entry.StateEpoch, status.Start), due
}
