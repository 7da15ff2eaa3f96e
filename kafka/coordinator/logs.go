package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/retention"
	"millrace/kafka/group/progress"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// leadersWait bounds a round's wait for the leaders.
const leadersWait = 2 * time.Second

var logsCall = rpc.Method[[]progress.Question, []progress.Answer]{Name: "group.logs"}

// askLeaders returns an answer for each question. It asks once, since the next round asks again.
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
			if answers, err := logsCall.Try(ctx, s.node.RPC, rpc.Node(leader), asked); err == nil && len(answers) == len(asked) {
				for j, i := range indexes {
					all[i] = answers[j] //rule: a leader's answer goes to its question; off: { all[j] = answers[j] }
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
		topic, p := image.Partition(q.ID)
		//rule: a leader answers from the partition's own log; off: s.node.Replica(q.ID.Topic, 0)
		shard := s.node.Replica(q.ID.Topic, q.ID.Partition)
		if p == nil || p.Leader != s.node.ID || shard == nil {
			continue
		}
		state := s.node.Log(shard).State()
		if state.Deleted || state.Quarantined {
			continue
		}

		counts := shard.Throughput()
		*a = progress.Answer{Known: true, Start: state.LogStart, Stable: state.LastStable, End: state.HighWatermark,
			Limit:      state.LogEnd,
			MissedFrom: counts.MissedFrom.Load(), MissedTo: counts.MissedTo.Load(), DeletedTo: counts.DeletedTo.Load(),
			FailedReads: counts.FailedReads.Load(), ServedBytes: counts.BytesOut.Load(), ServedFrom: counts.ServedFrom.Load()}
		if topic.Mirroring() { // Its source may be further.
			a.Limit = math.MaxInt64
		}
		if len(q.Probes) == 0 {
			continue
		}

		s.describeLog(&log, shard) //rule: each log is described anew; off: { if log.Segments == nil { s.describeLog(&log, shard) } }
		if log.RetentionBytes > 0 {
			log.Shrink()
		}
		a.RecordBytes = log.RecordBytes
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

// partsMax limits the parts into which a run of uploaded records is divided.
const partsMax = 64

// describeLog fills in a log, whose memory it reuses.
func (s *Service) describeLog(log *progress.Log, shard *engine.Shard) {
	config := shard.Config()
	next, interval := shard.Store().RetentionChecks()
	*log = progress.Log{Segments: log.Segments[:0], RetentionSeconds: -1, RetentionBytes: -1, SegmentBytes: config.RollBytes(),
		SegmentSeconds: config.SegmentAge.Seconds(), NextCheck: next.Seconds(), CheckSeconds: interval.Seconds()}
	t := s.node.Log(shard).Tier()
	totalsKnown := !t.Holds() || t.OldestTime != 0 // Otherwise they are about to be recomputed.
	if totalsKnown {
		log.SetLimits(retention.Of(&config))
	}

	// The retention of a tiered topic deletes objects, and does not wait for the end of a segment.
	byObjects := config.RemoteStorage && !config.RemoteCopyDisabled && !config.CleanupCompact
	if byObjects {
		log.SegmentSeconds = s.node.Settings().Tiering().UploadInterval.Seconds()
	}

	now := s.o.Now().UnixMilli()
	since := func(millis int64) float64 { return float64(millis)/1e3 - float64(now)/1e3 }
	local := slices.DeleteFunc(shard.Reader().Segments(), func(s engine.SegmentInfo) bool { return s.End <= max(s.Base, t.Start) })

	// Young records are served in their batches, and older ones may be served unpacked, at several times the size.
	servedFrom := shard.Throughput().ServedFrom.Load()
	for _, s := range local {
		if log.RecordBytes == 0 || s.Base <= servedFrom {
			log.RecordBytes = float64(s.LogBytes) / float64(s.End-s.Base)
		}
	}

	// Of the records that only the object store has, memory holds just the totals.
	if end := min(shard.State().LogStart, t.End); t.Start < end {
		oldest := since(cmp.Or(t.OldestTime, t.NewestTime))
		share := float64(end-t.Start) / float64(t.End-t.Start)
		newest := oldest + share*(since(t.NewestTime)-oldest)
		counted := int64(share * float64(min(t.Bytes, t.ObjectBytes))) // as retention counts them
		evicted := progress.Segment{Base: t.Start, End: end, Bytes: counted, Begun: oldest, Written: newest, Time: newest}
		log.Segments = appendParts(log.Segments, evicted, partsMax)
	}

	for _, s := range local {
		whole := progress.Segment{Base: s.Base, End: s.End, Bytes: s.DiskBytes, Pending: s.Pending,
			Begun: since(s.Begun), Written: since(s.Written), Time: since(s.Time)}
		if s.Compressed {
			whole.Fraction = float64(s.DiskBytes) / float64(max(s.ArrivedBytes, 1))
		}
		if s.Base < t.Start { // Its first objects are deleted.
			whole.Base = t.Start
			whole.Bytes = int64(float64(s.DiskBytes) * float64(s.End-t.Start) / float64(s.End-s.Base))
			oldestArrival := since(cmp.Or(t.OldestTime, s.Time)) + whole.Written - whole.Time
			whole.Begun = min(max(whole.Begun, oldestArrival), whole.Written)
		}

		parts := 1.0
		if byObjects {
			parts = min(max(math.Ceil((whole.Written-whole.Begun)/log.SegmentSeconds), 1), partsMax)
		}
		log.Segments = appendParts(log.Segments, whole, int64(parts))
	}
	for i := len(log.Segments) - 2; i >= 0; i-- {
		log.Segments[i].After = log.Segments[i+1].After + log.Segments[i+1].Bytes
	}
}

// appendParts divides a run of records into up to so many parts, as if it had been written evenly.
func appendParts(list []progress.Segment, whole progress.Segment, parts int64) []progress.Segment {
	records := whole.End - whole.Base
	arrival := func(offset int64) float64 {
		return whole.Written - (whole.Written-whole.Begun)*float64(whole.End-offset)/float64(records)
	}
	for base, step := whole.Base, (records-1)/parts+1; base < whole.End; base += step {
		end := min(base+step, whole.End)
		list = append(list, progress.Segment{Base: base, End: end, Bytes: int64(float64(whole.Bytes) * (float64(end-base) / float64(records))),
			Begun: arrival(base), Written: arrival(end), Time: whole.Time - (whole.Written - arrival(end)),
			Fraction: whole.Fraction, Pending: whole.Pending})
	}
	return list
}
