package kafka

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/legacy"
	"millrace/node"
	"millrace/node/tier"
)

// ListOffsets (2), versions 0 to 11: v1 one offset each, v2 isolation level, v4 leader epochs (KIP-320),
// v7 largest timestamp (KIP-734), v8 earliest local (KIP-405), v9 latest tiered (KIP-1005), v10 timeout,
// v11 earliest pending upload (KIP-1023).

// Special timestamps that name a position in the log instead of a time.
const (
	offsetLatest          = -1
	offsetEarliest        = -2
	offsetMaxTimestamp    = -3
	offsetEarliestLocal   = -4
	offsetLatestTiered    = -5
	offsetEarliestPending = -6
)

// maxTimestampVersion is the first version with offsetMaxTimestamp.
const maxTimestampVersion = 7

// debuggingReplica is the replica ID of tools that compare replicas. Any replica answers it, and its latest offset is the log
// end.
const debuggingReplica = -2

type listedOffset struct {
	code      int16
	offset    int64
	timestamp int64
	epoch     int32
	oldStyle  []int64 // The answer in v0.
	// search, if set, computes the answer. It may wait for the object store.
	search func(context.Context) listedOffset
}

func (o listedOffset) put(answer *kmsg.ListOffsetsResponseTopicPartition) {
	answer.ErrorCode, answer.Offset, answer.Timestamp, answer.LeaderEpoch = o.code, o.offset, o.timestamp, o.epoch
	answer.OldStyleOffsets = o.oldStyle
}

func nothingListed(code int16) listedOffset {
	return listedOffset{code: code, offset: -1, timestamp: -1, epoch: -1}
}

// listOffsets looks up offsets by timestamp. It may read the disk.
func (s *Server) listOffsets(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ListOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	if field, asked := call.Tagged(&req.UnknownTags, PreviewTag); asked && len(req.Topics) == 0 {
		s.searching.Go(func() {
			s.previewDeletion(r, field, resp)
			r.Reply(resp)
		})
		return call.Pending{}
	}

	twice := repeatedPartitions(req)
	var done call.Seen[call.PartitionName]
	var searches []func(context.Context)
	for i := range req.Topics {
		in := &req.Topics[i]
		out := kmsg.NewListOffsetsResponseTopic()
		out.Topic = in.Topic
		for j := range in.Partitions {
			p := &in.Partitions[j]
			name := call.PartitionName{Topic: in.Topic, Partition: p.Partition}
			if done.Again(name) {
				continue
			}
			var found listedOffset
			switch {
			case r.Version == 0:
				found = s.listOldStyle(r, req, in.Topic, *p)
			case twice[name]:
				found = nothingListed(errcode.InvalidRequest)
			case req.IsolationLevel < 0 || req.IsolationLevel > 1:
				found = nothingListed(errcode.InvalidRequest)
			default:
				found = s.listOffset(r, req, in.Topic, p, r.Version)
			}
			answer := kmsg.NewListOffsetsResponseTopicPartition()
			answer.Partition = p.Partition
			found.put(&answer)
			if at := len(out.Partitions); found.search != nil {
				search := found.search
				searches = append(searches, func(ctx context.Context) { search(ctx).put(&resp.Topics[i].Partitions[at]) })
			}
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if searches == nil {
		return resp
	}
	s.searching.Go(func() { // Do not hold a worker, since requests for local records need those.
		s.searchAll(r.Ctx, req, searches)
		r.Reply(resp)
	})
	return call.Pending{}
}

// searchesAtOnce bounds the partitions of one request that are searched in parallel.
const searchesAtOnce = 8

func (s *Server) searchAll(ctx context.Context, req *kmsg.ListOffsetsRequest, searches []func(context.Context)) {
	timeout := s.node.Settings().Tiering().ListOffsetsTimeout
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		timeout = min(timeout, time.Duration(req.TimeoutMillis)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var workers sync.WaitGroup
	for some := range slices.Chunk(searches, (len(searches)+searchesAtOnce-1)/searchesAtOnce) {
		workers.Go(func() {
			for _, search := range some {
				search(ctx)
			}
		})
	}
	workers.Wait()
}

// repeatedPartitions returns the partitions that a request names more than once.
func repeatedPartitions(req *kmsg.ListOffsetsRequest) map[call.PartitionName]bool {
	var seen call.Seen[call.PartitionName]
	twice := make(map[call.PartitionName]bool)
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			name := call.PartitionName{Topic: req.Topics[i].Topic, Partition: req.Topics[i].Partitions[j].Partition}
			if seen.Again(name) {
				twice[name] = true
			}
		}
	}
	return twice
}

func (s *Server) listOffset(
	r *call.Request, req *kmsg.ListOffsetsRequest, topic string, p *kmsg.ListOffsetsRequestTopicPartition, specVersion int16,
) listedOffset {
	debugging := req.ReplicaID == debuggingReplica
	partition, state, code := locateListed(r, topic, p, debugging)
	if code != errcode.None {
		return nothingListed(code)
	}
	sh, log := partition.Shard, partition.Log()
	if !offsetSpecAllowed(p.Timestamp, specVersion) {
		return nothingListed(errcode.UnsupportedVersion)
	}
	bound := state.HighWatermark
	if debugging {
		bound = state.LogEnd
	} else if req.IsolationLevel == 1 {
		bound = state.LastStable
	}
	// Until a new leader's high watermark reaches the start of its epoch, the previous leader may have reported a higher one
	// (KIP-207).
	notFound := nothingListed(errcode.None)
	if s.node.Clustered() && !debugging && !s.node.VouchesFor(sh, state) {
		notFound.code = errcode.OffsetNotAvailable
		if r.Version < 5 {
			notFound.code = errcode.LeaderNotAvailable
		}
		if p.Timestamp == offsetLatest || p.Timestamp == offsetMaxTimestamp {
			return notFound
		}
	}
	switch p.Timestamp {
	case offsetLatest:
		if debugging && s.node.Clustered() { // replicas are compared by the epoch of their last record
			bound, state.LeaderEpoch, _ = sh.Tail()
		}
		return listedOffset{offset: bound, timestamp: -1, epoch: state.LeaderEpoch}
	case offsetEarliest, offsetEarliestLocal, offsetLatestTiered, offsetEarliestPending:
		return listBound(partition, state, p.Timestamp)
	}
	if state.LogStart >= bound {
		return notFound
	}
	search := func(ctx context.Context) listedOffset {
		found, err := lookUpTime(ctx, log, p.Timestamp)
		switch {
		case err != nil:
			return nothingListed(s.readFailed(readPlace{topic: topic, partition: p.Partition, offset: -1, shard: log.Shard}, err))
		case found == nil || found.Offset >= bound:
			return notFound
		}
		return listedOffset{offset: found.Offset, timestamp: found.Timestamp, epoch: found.LeaderEpoch}
	}
	if log.Evicted() {
		return listedOffset{search: search}
	}
	return search(r.Ctx)
}

// locateListed is call.Request.Locate, except that any replica answers a debugging tool.
func locateListed(
	r *call.Request, topic string, p *kmsg.ListOffsetsRequestTopicPartition, debugging bool,
) (partition node.Partition, state engine.State, code int16) {
	if !debugging {
		return r.Locate(topic, p.Partition, p.CurrentLeaderEpoch)
	}
	partition, err := r.Lookup.AnyReplica(r.Topic(topic), p.Partition)
	if err == nil {
		state, err = partition.State(p.CurrentLeaderEpoch)
	}
	return partition, state, errcode.Of(err)
}

// listBound returns the start of the log, the start of its local part, or the end of its tiered part, according to spec.
func listBound(p node.Partition, state engine.State, spec int64) listedOffset {
	log := p.Log()
	offset, t := state.LogStart, log.Tier()
	switch {
	case spec == offsetEarliest:
	case spec == offsetEarliestLocal:
		offset = max(offset, p.Shard.State().LogStart)
	case spec == offsetLatestTiered && t.Holds():
		return listedOffset{offset: t.End - 1, timestamp: -1, epoch: t.LastEpoch}
	case spec == offsetEarliestPending && p.Config.RemoteStorage:
		offset = max(offset, t.End)
	default:
		return nothingListed(errcode.None)
	}
	if log.Remote(offset) { // its epoch is not worth a request to the store
		return listedOffset{offset: offset, timestamp: -1, epoch: -1}
	}
	return listedOffset{offset: offset, timestamp: -1, epoch: epochOf(p.Shard, offset, state)}
}

func lookUpTime(ctx context.Context, log tier.Log, timestamp int64) (*tier.Found, error) {
	if timestamp == offsetMaxTimestamp {
		return log.MaxTimestamp(ctx)
	}
	return log.OffsetForTimestamp(ctx, timestamp)
}

// offsetSpecAllowed reports whether a request version supports a special timestamp.
func offsetSpecAllowed(timestamp int64, version int16) bool {
	switch timestamp {
	case offsetMaxTimestamp:
		return version >= maxTimestampVersion
	case offsetEarliestLocal:
		return version >= 8
	case offsetLatestTiered:
		return version >= 9
	case offsetEarliestPending:
		return version >= 11
	}
	return timestamp >= offsetEarliest
}

// epochOf returns the leader epoch of the record at an offset, or the current epoch if there is no record there yet.
func epochOf(sh *engine.Shard, offset int64, state engine.State) int32 {
	if epoch := sh.EpochAt(offset); epoch >= 0 && offset < state.LogEnd {
		return epoch
	}
	return state.LeaderEpoch
}

// listOldStyle answers v0. Records of magic 0 have no timestamp, so a past time that no record has reached leads behind the newest
// record that has one, and not to the log end.
func (s *Server) listOldStyle(
	r *call.Request, req *kmsg.ListOffsetsRequest, topic string, p kmsg.ListOffsetsRequestTopicPartition,
) listedOffset {
	asked := p.Timestamp
	if !offsetSpecAllowed(asked, 0) {
		return nothingListed(errcode.UnsupportedVersion)
	}
	at := func(timestamp int64) listedOffset {
		p.Timestamp = timestamp
		return s.listOffset(r, req, topic, &p, maxTimestampVersion)
	}
	found := at(asked)
	if found.code != errcode.None {
		return found
	}
	start, end, newest := at(offsetEarliest), at(offsetLatest), nothingListed(errcode.None)
	past := asked >= 0 && asked < s.o.Now().UnixMilli()
	if past {
		newest = at(offsetMaxTimestamp)
	}
	list := func(ctx context.Context) listedOffset {
		switch found = found.searched(ctx); {
		case found.code != errcode.None || found.offset >= 0:
		case !past:
			found = end
		default:
			found = newest.searched(ctx)
			if found.offset++; found.timestamp < 0 {
				found.offset = start.offset
			}
		}
		if found.code == errcode.None {
			found.oldStyle = legacy.Offsets(found.offset, max(start.offset, 0), p.MaxNumOffsets)
		}
		return found
	}
	if found.search != nil || newest.search != nil {
		return listedOffset{search: list}
	}
	return list(r.Ctx)
}

func (o listedOffset) searched(ctx context.Context) listedOffset {
	if o.search == nil {
		return o
	}
	return o.search(ctx)
}
