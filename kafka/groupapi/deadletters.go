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

// lettersWait is how long one request waits for the partition leaders to report and write pending dead letters.
const lettersWait = 5 * time.Second

// protectLetters returns an error code and message if a change would lose pending dead letters of a share group. starts holds
// the new start offset of each changed partition.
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
	if len(s.coordinator.GroupMembers(group)) > 0 { // Do not ask the operator to discard letters for a change that would fail anyway.
		return codeOfGroup(kerr.NonEmptyGroup)
	}
	// The reason is also logged, because older versions of DeleteGroups have no error message.
	s.o.Logger.Warn("change of a share group refused", "group", group[:min(len(group), 256)], "reason", err)
	return errcode.PolicyViolation, call.TextOrNull(err.Error())
}

// neverAgain returns the argument starts of protectLetters for the deletion of a group's state in the topics that forgets
// selects.
func (s *Service) neverAgain(group string, forgets func(model.TopicID) bool) map[model.ShardID]int64 {
	starts := map[model.ShardID]int64{}
	for _, e := range s.store.SharePartitions(group) {
		if forgets(e.Topic) {
			starts[model.ShardID{Topic: e.Topic, Partition: e.Partition}] = math.MaxInt64
		}
	}
	return starts
}
