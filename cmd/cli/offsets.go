package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/remote"
	"millrace/internal/sleep"
)

// Special timestamps of ListOffsets.
const (
	logEnd   = -1
	logStart = -2
)

// offsetQuery asks for one offset in each of several logs.
type offsetQuery struct {
	at          int64 // a timestamp, logStart or logEnd
	committed   bool
	anyReplica  bool         // followers answer too, with their own log end
	provisional *provisional // nil if only final answers will do
}

// provisional accepts a new leader's high watermark that stays below its predecessor's log end, as it does for as long as too few
// replicas are in sync.
type provisional struct {
	hurried bool             // It waits hurriedWait for a final answer, and not most of the time for a failover.
	used    []topicPartition // Those whose answer was not final.
}

const hurriedWait = 2 * time.Second

// isDue reports whether a query that has waited so long is to be answered provisionally.
func (p *provisional) isDue(waited, timeout time.Duration) bool {
	return p != nil && (len(p.used) > 0 || waited > timeout*2/5 || (p.hurried && waited > hurriedWait))
}

// shortfall returns the error of a read that has stopped at a provisional end, or nil.
func (p *provisional) shortfall() error {
	if len(p.used) == 0 {
		return nil
	}
	return fmt.Errorf("the last records of %s may be missing: a new leader serves them only once enough replicas are in sync; "+
		"`millrace cluster status` shows which are down or full", partitionsText(p.used))
}

// replicaName is a partition on one broker.
type replicaName struct {
	topicPartition
	broker int32
}

// replicaOffsets queries each replica once. Every replica is in the result; if its broker did not answer, it has offset -1 and
// an error.
func replicaOffsets(ctx context.Context, s *remote.Session, q offsetQuery, replicas []replicaName) map[replicaName]kadm.ListedOffset {
	listed, requests := map[replicaName]kadm.ListedOffset{}, map[int32]*kmsg.ListOffsetsRequest{}
	for _, r := range replicas {
		listed[r] = kadm.ListedOffset{Offset: -1, LeaderEpoch: -1, Err: kerr.LeaderNotAvailable}
		req := requests[r.broker]
		if req == nil {
			req = &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: s.BrokerTimeout()}
			if q.anyReplica {
				req.ReplicaID = -2
			}
			if q.committed {
				req.IsolationLevel = 1
			}
			requests[r.broker] = req
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: r.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		partition := kmsg.ListOffsetsRequestTopicPartition{Partition: r.Partition, CurrentLeaderEpoch: -1, Timestamp: q.at}
		t.Partitions = append(t.Partitions, partition)
	}
	delete(requests, -1)
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err != nil {
			err = fmt.Errorf("%w (broker %d: %w)", kerr.LeaderNotAvailable, id, err)
			for r, o := range listed {
				o.Err = err
				if r.broker == id {
					listed[r] = o
				}
			}
			return
		}
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				replica := replicaName{topicPartition{t.Topic, p.Partition}, id}
				listed[replica] = kadm.ListedOffset{Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Err: kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	})
	return listed
}

// knownOffsets asks the leaders once. Every partition is in the result, as in replicaOffsets.
func knownOffsets(ctx context.Context, s *remote.Session, q offsetQuery, set kadm.TopicsSet) (map[topicPartition]kadm.ListedOffset, error) {
	if len(set) == 0 {
		return nil, nil
	}
	details, err := s.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx), set.Topics()...) // WithAuthorizedOps bypasses the client's cache.
	if err != nil {
		return nil, err
	}
	listed := map[topicPartition]kadm.ListedOffset{}
	var leaders []replicaName
	for _, tp := range partitionsOf(set) {
		if p, ok := details[tp.Topic].Partitions[tp.Partition]; ok {
			leaders = append(leaders, replicaName{tp, p.Leader})
		} else {
			listed[tp] = kadm.ListedOffset{Offset: -1, Err: kerr.UnknownTopicOrPartition}
		}
	}
	for r, o := range replicaOffsets(ctx, s, q, leaders) {
		listed[r.topicPartition] = o
	}
	return listed, ctx.Err()
}

// allOffsets returns an offset for every partition, or fails. It waits up to half the timeout for a failover.
func allOffsets(ctx context.Context, s *remote.Session, q offsetQuery, set kadm.TopicsSet) (map[topicPartition]kadm.ListedOffset, error) {
	partitions := partitionsOf(set)
	for began := time.Now(); ; {
		listed, err := knownOffsets(ctx, s, q, set)
		if q.provisional.isDue(time.Since(began), s.Timeout) {
			answerProvisionally(ctx, s, q, listed)
		}
		at := slices.IndexFunc(partitions, func(tp topicPartition) bool { return listed[tp].Err != nil })
		if err != nil || at < 0 {
			return listed, err
		}
		tp := partitions[at]
		err = listed[tp].Err
		moving := errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.NotLeaderForPartition) ||
			errors.Is(err, kerr.OffsetNotAvailable)
		if !moving || time.Since(began) > s.Timeout/2 || !sleep.For(ctx, 100*time.Millisecond) {
			return nil, explainOffset(ctx, s, q, tp, err)
		}
	}
}

// answerProvisionally answers the queries that new leaders have put off, by what those have committed so far.
func answerProvisionally(ctx context.Context, s *remote.Session, q offsetQuery, listed map[topicPartition]kadm.ListedOffset) {
	for tp, o := range listed {
		if !errors.Is(o.Err, kerr.OffsetNotAvailable) {
			continue
		}
		if q.at != logEnd { // No committed record is that recent.
			listed[tp] = kadm.ListedOffset{Offset: -1}
		} else if end, ok := fetchedEnd(ctx, s, tp, q.committed); ok {
			listed[tp] = kadm.ListedOffset{Offset: end}
			if !slices.Contains(q.provisional.used, tp) {
				q.provisional.used = append(q.provisional.used, tp)
			}
		}
	}
}

// fetchedEnd asks for the high watermark or the last stable offset with a Fetch, which a leader never puts off.
func fetchedEnd(ctx context.Context, s *remote.Session, tp topicPartition, committed bool) (end int64, ok bool) {
	details, _ := s.ListTopics(ctx, tp.Topic)
	topic := details[tp.Topic]
	leader := replicaName{tp, topic.Partitions[tp.Partition].Leader}
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.PartitionMaxBytes = tp.Partition, 1
	partition.FetchOffset = replicaOffsets(ctx, s, offsetQuery{at: logStart}, []replicaName{leader})[leader].Offset
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(ctx, s.Raw.Broker(int(leader.broker)))
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, false
	}
	answer := resp.Topics[0].Partitions[0]
	if committed {
		return answer.LastStableOffset, answer.ErrorCode == 0
	}
	return answer.HighWatermark, answer.ErrorCode == 0
}

func explainOffset(ctx context.Context, s *remote.Session, q offsetQuery, tp topicPartition, err error) error {
	if q.at >= 0 && ctx.Err() == nil { // a search by time may need any record
		if hint, fails := askStoreHint(s, tp.Topic, tp.Partition, 0); fails {
			return fmt.Errorf("topic %s partition %d cannot be searched by time: %s", tp.Topic, tp.Partition, hint)
		}
	}
	return remote.Explain(tp.Topic, fmt.Errorf("partition %d: %w", tp.Partition, err))
}
