package delivery

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/config"
)

// lettersPoll is how often CheckDiscard polls dead letters that are being written.
const lettersPoll = 50 * time.Millisecond

// CheckDiscard returns an error if discarding a group's state in some partitions would lose dead letters, or if a leader cannot
// rule that out. starts holds the offset from which each partition will be redelivered. It waits for dead letters that are
// being written, until ctx is done.
func (s *Service) CheckDiscard(ctx context.Context, group string, starts map[model.ShardID]int64) error {
	if s.o.Node.ShareConfig(group).DeadLetterTopic == "" {
		return nil
	}
	var refs []Ref
	for _, e := range s.o.Groups.SharePartitions(group) {
		id := model.ShardID{Topic: e.Topic, Partition: e.Partition}
		if _, discarded := starts[id]; discarded && s.o.Node.Image().TopicByID(id.Topic) != nil {
			refs = append(refs, Ref{group, id})
		}
	}
	const wayOut = "To discard them, delete the group's config " + config.DeadLetterTopic + " first"
	for {
		waiting, problem := int64(0), ""
		for i, status := range s.Describe(ctx, refs) {
			id := refs[i].ID
			switch t := s.o.Node.Image().TopicByID(id.Topic); {
			case t == nil:
			case status.Unknown:
				return fmt.Errorf("dead letters may be waiting in %s:%d and would be lost (%s). %s",
					t.Name, id.Partition, status.Problem, wayOut)
			case status.DeadLetters > 0 && status.Start < starts[id]:
				waiting += status.DeadLetters
				problem = cmp.Or(problem, status.Problem)
			}
		}
		if waiting == 0 {
			return nil
		}
		if problem != "" || !sleep.For(s.ctx, lettersPoll) || ctx.Err() != nil {
			return fmt.Errorf("unwritten dead letters would be lost, %d in all (%s). %s",
				waiting, cmp.Or(problem, "they are being written"), wayOut)
		}
	}
}
