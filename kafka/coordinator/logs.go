package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/kafka/group/progress"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// leadersWait bounds a round's wait for the leaders. A node of an earlier release never answers.
const leadersWait = 2 * time.Second

var logsCall = rpc.Method[[]progress.Question, []progress.Answer]{Name: "group.logs"}

// askLeaders returns an answer for each question.
func (s *Service) askLeaders(ctx context.Context, questions []progress.Question) []progress.Answer {
	if !s.node.Clustered() {
		answers, _ := s.answerQuestions(ctx, questions)
		return answers
	}

	image, byLeader := s.node.Image(), map[int32][]int{}
	for i := range questions {
		if _, p := image.Partition(questions[i].ID); p != nil && p.Leader != cluster.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], i)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, leadersWait)
	defer cancel()
	all := make([]progress.Answer, len(questions))
	var calls sync.WaitGroup
	for leader, indexes := range byLeader {
		calls.Go(func() {
			asked := make([]progress.Question, len(indexes))
			for j, i := range indexes {
				asked[j] = questions[i]
			}
			if answers, err := logsCall.Await(ctx, s.node.RPC, rpc.Node(leader), asked); err == nil && len(answers) == len(asked) {
				for j, i := range indexes {
					all[i] = answers[j]
				}
			}
		})
	}
	calls.Wait()
	return all
}

// answerQuestions answers for the partitions that this node leads. It reads no disk and no object store.
func (s *Service) answerQuestions(_ context.Context, questions []progress.Question) ([]progress.Answer, error) {
	answers := make([]progress.Answer, len(questions))
	image := s.node.Image()
	var log progress.Log
	for i := range questions {
		q, a := &questions[i], &answers[i]
		_, p := image.Partition(q.ID)
		shard := s.node.Replica(q.ID.Topic, q.ID.Partition)
		if p == nil || p.Leader != s.node.ID || shard == nil {
			continue
		}
		state := s.node.Log(shard).State()
		if state.Deleted || state.Quarantined {
			continue
		}

		*a = progress.Answer{Known: true, Start: state.LogStart, Stable: state.LastStable, End: state.HighWatermark,
			MissedFrom: shard.Throughput().MissedFrom.Load(), MissedTo: shard.Throughput().MissedTo.Load()}
		if len(q.Probes) == 0 {
			continue
		}

		s.describeLog(&log, shard)
		a.Findings = make([]progress.Finding, len(q.Probes))
		for j, probe := range q.Probes {
			f := &a.Findings[j]
			f.Next = max(probe.Offset, state.LogStart)
			if probe.Inspect {
				f.Next, f.Readable = shard.NextRecord(f.Next)
			}
			f.Age = log.Age(f.Next)
			if probe.Forecast {
				f.Expiry = log.Expiry(f.Next, probe.Read, q.Write)
			}
		}
	}
	return answers, nil
}

// describeLog fills in a log, whose memory it reuses.
func (s *Service) describeLog(log *progress.Log, shard *engine.Shard) {
	config := shard.Config()
	next, interval := shard.Store().RetentionChecks()
	*log = progress.Log{Segments: log.Segments[:0], RetentionSeconds: -1, RetentionBytes: -1, SegmentBytes: config.SegmentBytes,
		SegmentSeconds: config.SegmentAge.Seconds(), NextCheck: next.Seconds(), CheckSeconds: interval.Seconds()}
	if config.CleanupDelete {
		log.RetentionSeconds, log.RetentionBytes = config.RetentionAge.Seconds(), config.RetentionBytes
	}

	now := s.o.Now().UnixMilli()
	since := func(millis int64) float64 { return float64(millis)/1e3 - float64(now)/1e3 }
	local := slices.DeleteFunc(shard.Reader().Segments(), func(s engine.SegmentInfo) bool { return s.End <= s.Base })

	// Of the records that only the object store has, memory holds just the totals. They are taken to be spread evenly.
	t := s.node.Log(shard).Tier()
	if end := min(shard.State().LogStart, t.End); t.Start < end {
		oldest := t.OldestTime
		if oldest == 0 { // The totals are about to be recomputed.
			oldest = t.NewestTime
			log.RetentionSeconds, log.RetentionBytes = -1, -1
		}
		timeAt := func(offset int64) float64 {
			return since(oldest) + (since(t.NewestTime)-since(oldest))*float64(offset-t.Start)/float64(t.End-t.Start)
		}
		const parts = 64
		for base, step := t.Start, (end-t.Start)/parts+1; base < end; base += step {
			upTo := min(base+step, end)
			log.Segments = append(log.Segments, progress.Segment{Base: base, End: upTo, Begun: timeAt(base), Written: timeAt(upTo),
				Time: timeAt(upTo), Bytes: int64(float64(t.Bytes) * float64(upTo-base) / float64(t.End-t.Start))})
		}
	}

	for _, s := range local {
		log.Segments = append(log.Segments, progress.Segment{Base: s.Base, End: s.End, Bytes: s.Bytes,
			Begun: since(s.Begun), Written: since(s.Written), Time: since(s.Time)})
	}
	for i := len(log.Segments) - 2; i >= 0; i-- {
		log.Segments[i].After = log.Segments[i+1].After + log.Segments[i+1].Bytes
	}
}
