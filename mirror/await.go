package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

// progressTime is how long a promotion waits for a copy that is catching up before it reports the progress.
const progressTime = 3 * time.Second

// CatchingUpError ends a promotion attempt whose copy is behind the source but catching up. The caller retries, so that neither
// a request nor the controller's turn is held for as long as an initial copy may take.
type CatchingUpError struct {
	Lag  int64 // offsets
	Left time.Duration
}

// Error implements error.
func (e *CatchingUpError) Error() string {
	return fmt.Sprintf("the copy is catching up: lag %d, about %v left", e.Lag, e.Left)
}

// catchingUp estimates the time left from how much the lag has shrunk. It returns nil if it has not shrunk.
func catchingUp(before, lag int64, waited time.Duration) *CatchingUpError {
	if lag >= before {
		return nil
	}
	const secondsMax = 1e9 // avoids overflowing a Duration
	seconds := math.Ceil(waited.Seconds() * float64(lag) / float64(before-lag))
	return &CatchingUpError{lag, time.Duration(min(seconds, secondsMax)) * time.Second}
}

// pendingError names a partition for which a wait timed out.
type pendingError struct{ error }

// anyAnswer is a condition for await that any leader's answer satisfies.
func anyAnswer(*cluster.Topic, partitionReport) string { return "" }

// settled is a condition for await: the leader has stopped copying, and its log is replicated and has no open transaction.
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

// await polls the leaders until lacks, which describes what a partition is still waiting for, returns "" for every partition,
// and the fsyncs that the request asks for are done. It gives up after limit.
func (p *promotion) await(
	ctx context.Context, limit time.Duration, request reportRequest, lacks func(*cluster.Topic, partitionReport) string,
) (survey, error) {
	for deadline := time.Now().Add(limit); ; {
		leaders := p.survey(ctx, request)
		var pending error
		for _, t := range p.topics {
			for i := range t.Partitions {
				at, why := topicPartition{t.Name, int32(i)}, "has no leader that answers"
				r, answered := leaders.of(t, i)
				if answered {
					why = lacks(t, r) //rule: a promotion waits for the copy; off: ""
				}
				if why == "" && request.Sync[t.Name] {
					why = leaders.lacksFsync(p.node.Image(), model.ShardID{Topic: t.ID, Partition: int32(i)})
				}
				if r.Halt != "" && !p.Force {
					return leaders, fmt.Errorf("%s cannot be copied: %s", at, r.Halt)
				}
				if why != "" && pending == nil {
					pending = pendingError{fmt.Errorf("%s %s: repeat the command "+
						"once `millrace mirror status` shows neither lag nor faults", at, why)}
				}
			}
		}
		if pending == nil || time.Now().After(deadline) || !sleep.For(ctx, surveyPause) {
			return leaders, pending
		}
	}
}

// awaitCopy waits until the leaders have every record that the source had in a snapshot, and have heard from the source since.
// It gives up after limit, or earlier with a CatchingUpError.
func (p *promotion) awaitCopy(ctx context.Context, limit time.Duration, s snapshot) error {
	before, began := s.lag(p.topics, p.survey(ctx, reportRequest{})), time.Now()
	for {
		leaders, err := p.await(ctx, min(progressTime, limit-time.Since(began)), reportRequest{}, s.copied)
		if !errors.As(err, new(pendingError)) {
			return err
		}
		waited := time.Since(began)
		if progress := catchingUp(before, s.lag(p.topics, leaders), waited); progress != nil {
			return progress
		}
		if waited < limit && ctx.Err() == nil {
			continue
		}
		throttled := ""
		if p.src.BytesPerSecond > 0 {
			throttled = " under --throttle, which `mirror start` with --throttle 0 lifts"
		}
		return fmt.Errorf("the copy has not gained on the source for %v%s; %w", waited.Round(time.Second), throttled, err)
	}
}
