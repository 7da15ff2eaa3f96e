package mirror

import (
	"context"
	"fmt"
	"time"

	"millrace/meta/cluster"
)

// settled waits for a leader that copies no more, and whose log is replicated and has no open transaction.
func settled(t *cluster.Topic, r partitionReport) string {
	switch {
	case r.LeaderEpoch < t.Mirror.EndEpoch:
		return "has a leader that has not learnt of the promotion"
	case r.HighWatermark < r.End:
		return fmt.Sprintf("is replicated up to offset %d of %d", r.HighWatermark, r.End)
	case r.OpenTransactions:
		return "has an open transaction here"
	}
	return ""
}

// await surveys the leaders until lacks has nothing to say of any partition.
func (p *promotion) await(ctx context.Context, limit time.Duration, request reportRequest, lacks func(*cluster.Topic, partitionReport) string) (survey, error) {
	for deadline := time.Now().Add(limit); ; {
		leaders := p.survey(ctx, request)
		var pending error
		for _, t := range p.topics {
			for i := range t.Partitions {
				at, why := topicPartition{t.Name, int32(i)}, "has no leader that answers"
				r, answered := leaders.of(t, i)
				if answered {
					why = lacks(t, r)
				}
				if r.Halt != "" && !p.Force {
					return leaders, fmt.Errorf("%s cannot be copied: %s", at, r.Halt)
				}
				if why != "" && pending == nil {
					pending = fmt.Errorf("%s %s: repeat the command once `millrace mirror status` shows neither lag nor faults", at, why)
				}
			}
		}
		if pending == nil || time.Now().After(deadline) || !sleep(ctx, surveyPause) {
			return leaders, pending
		}
	}
}

// awaitCopy waits until the leaders have all that the source had in a snapshot, and have heard from it since.
func (p *promotion) awaitCopy(ctx context.Context, limit time.Duration, s snapshot) error {
	_, err := p.await(ctx, limit, reportRequest{}, func(t *cluster.Topic, r partitionReport) string {
		end := s.ends[topicPartition{t.Name, r.ID.Partition}]
		if heard := r.SourceEnd > end || r.WasCurrent && r.CurrentAge <= time.Since(s.at); r.HighWatermark < end || !heard {
			return fmt.Sprintf("is at offset %d of the source's %d", r.HighWatermark, end)
		}
		return ""
	})
	return err
}
