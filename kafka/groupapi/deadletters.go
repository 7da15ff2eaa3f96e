package groupapi

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// lettersWait is how long one request waits for leaders to tell of dead letters, and for those to be written.
const lettersWait = 5 * time.Second

// protectLetters returns the refusal of a change that would lose dead letters of a share group. starts has the offset from which
// each changed partition is delivered again.
func (s *Service) protectLetters(ctx context.Context, group string, starts map[model.ShardID]int64) (int16, *string) {
	if len(starts) == 0 {
		return errcode.None, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lettersWait)
	defer cancel()
	err := s.o.CheckDiscard(ctx, group, starts)
	if err == nil {
		return errcode.None, nil
	}
	if len(s.coordinator.GroupMembers(group)) > 0 { // nobody is to give letters up for a change that is refused anyway
		return codeOfGroup(kerr.NonEmptyGroup)
	}
	// Older versions of DeleteGroups have no room for the message.
	s.o.Logger.Warn("change of a share group refused", "group", group[:min(len(group), 256)], "reason", err)
	return errcode.PolicyViolation, call.TextOrNull(err.Error())
}

// neverAgain returns the starts for protectLetters if a group forgets some of its topics.
func (s *Service) neverAgain(group string, forgets func(model.TopicID) bool) map[model.ShardID]int64 {
	starts := map[model.ShardID]int64{}
	for _, e := range s.store.SharePartitions(group) {
		if forgets(e.Topic) {
			starts[model.ShardID{Topic: e.Topic, Partition: e.Partition}] = math.MaxInt64
		}
	}
	return starts
}
