package kafka

import (
	"math"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/delivery"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/node/queue"
)

// Limits on a share request, which an event loop processes. They allow a member that holds the maximum number of locks in a
// hundred partitions to acknowledge each record separately.
const (
	shareRequestBytesMax = 4 << 20
	shareAcksMax         = 1 << 18 // ranges
	sharePartitionsMax   = 1 << 14
	shareMemberBytesMax  = 36
	shareGroupBytesMax   = math.MaxInt16
)

const (
	shareRenewVersion     = 2
	acquireBatchOptimized = 0
	acquireRecordLimit    = 1
)

// parse parses a request. Only the returned IDs point into the frame. ok is false if the request is malformed; a well-formed
// but invalid request gets its error in f.code.
func (f *shareRequest) parse() (group, member []byte, ok bool) {
	r := wire.NewReader(f.e.body, true)
	group, _ = r.NullableString()
	member, _ = r.NullableString()
	f.epoch = r.Int32()
	if f.fetches {
		f.parseLimits(&r)
	}
	f.renews = f.e.version >= shareRenewVersion && r.Int8() != 0
	switch {
	case len(group) == 0 || len(group) > shareGroupBytesMax:
		f.refuse(errcode.InvalidRequest, "the group id is empty or too long")
	case len(member) == 0 || len(member) > shareMemberBytesMax:
		f.refuse(errcode.InvalidRequest, "the member id must have 1 to 36 bytes")
	case len(f.e.body) > shareRequestBytesMax:
		f.refuse(errcode.InvalidRequest, "the request is larger than 4 MiB")
	case f.renews && (f.maxWait != 0 || f.minBytes != 0 || f.maxBytes != 0 || f.fetch.Records != 0):
		f.refuse(errcode.InvalidRequest, "a fetch that renews locks must have MaxWaitMs, MinBytes, MaxBytes and MaxRecords of 0")
	}
	if f.code != errcode.None {
		return group, member, !r.Bad()
	}
	f.eachPartition(&r, 6, func(id model.ShardID) { f.parseSlot(&r, id) })
	if f.fetches {
		f.eachPartition(&r, 4, func(id model.ShardID) { f.forgotten = append(f.forgotten, id) })
	}
	if f.code != errcode.None {
		return group, member, !r.Bad()
	}
	r.SkipTags()
	f.order()
	return group, member, !r.Bad()
}

func (f *shareRequest) parseLimits(r *wire.Reader) {
	f.maxWait = min(max(time.Duration(r.Int32()), 0)*time.Millisecond, maxWaitMax)
	f.minBytes, f.maxBytes = int(r.Int32()), max(min(int(r.Int32()), f.loop.server.node.Config.FetchBytesMax), 0)
	f.fetch.Records, f.batchSize = int64(r.Int32()), int64(r.Int32())
	if f.batchSize <= 0 {
		f.batchSize = math.MaxInt32
	}
	mode := int8(acquireBatchOptimized)
	if f.e.version >= shareRenewVersion {
		mode = r.Int8()
	}
	f.fetch.Whole = mode == acquireBatchOptimized
	if !f.fetch.Whole && mode != acquireRecordLimit {
		f.refuse(errcode.InvalidRequest, "the acquire mode is neither batch_optimized (0) nor record_limit (1)")
	}
}

// eachPartition walks a list of topics, until the request is refused.
func (f *shareRequest) eachPartition(r *wire.Reader, elementBytes int, visit func(model.ShardID)) {
	for topics := r.Array(len(model.TopicID{}) + 2); topics > 0 && !r.Bad() && f.code == errcode.None; topics-- {
		var id model.ShardID
		copy(id.Topic[:], r.Take(len(id.Topic)))
		for partitions := r.Array(elementBytes); partitions > 0 && !r.Bad(); partitions-- {
			id.Partition = r.Int32()
			visit(id)
			if len(f.slots)+len(f.forgotten) > sharePartitionsMax || len(f.acks) > shareAcksMax {
				f.refuse(errcode.InvalidRequest, "the request has more than 16,384 partitions or 262,144 ranges of acknowledgements")
				return
			}
		}
		r.SkipTags()
	}
}

func (f *shareRequest) parseSlot(r *wire.Reader, id model.ShardID) {
	f.slots = append(f.slots, shareSlot{id: id, acks: part{from: len(f.acks)}})
	s := &f.slots[len(f.slots)-1]
	for batches := r.Array(18); batches > 0 && !r.Bad(); batches-- {
		first, last := r.Int64(), r.Int64()
		verdicts := r.Take(r.Array(1))
		r.SkipTags()
		s.acknowledges = true
		if s.ackCode != errcode.None {
			continue
		}
		s.ackMessage = f.addAcks(s, first, last, verdicts)
		if s.ackMessage != "" {
			s.ackCode = errcode.InvalidRequest
		}
	}
	s.acks.to = len(f.acks)
	r.SkipTags()
}

// addAcks adds a batch of acknowledgements as ranges, or returns what is wrong with it.
func (f *shareRequest) addAcks(s *shareSlot, first, last int64, verdicts []byte) (fault string) {
	switch {
	case first < 0 || last < first || last == math.MaxInt64:
		return "a range of acknowledgements is negative or reversed"
	case len(f.acks) > s.acks.from && first < f.acks[len(f.acks)-1].Next:
		return "the ranges of acknowledgements overlap or do not ascend"
	case len(verdicts) != 1 && int64(len(verdicts)) != last-first+1:
		return "a range of acknowledgements needs one type, or one for each offset"
	}
	for i := 0; i < len(verdicts) && len(f.acks) <= shareAcksMax; i++ {
		a := queue.Ack{Range: queue.Range{First: first + int64(i), Next: first + int64(i) + 1}, Verdict: queue.Verdict(verdicts[i])}
		if len(verdicts) == 1 {
			a.Next = last + 1
		}
		switch n := len(f.acks) - 1; {
		case a.Verdict < queue.Gap || a.Verdict > queue.Renew:
			return "unknown acknowledgement type"
		case a.Verdict == queue.Renew && !f.renews:
			return "a renewal needs version 2 and IsRenewAck"
		case n >= s.acks.from && f.acks[n].Next == a.First && f.acks[n].Verdict == a.Verdict:
			f.acks[n].Next = a.Next
		default:
			f.acks = append(f.acks, a)
		}
	}
	return ""
}

// order sorts the partitions, and makes the checks that need all of them.
func (f *shareRequest) order() {
	f.sortSlots()
	slices.SortFunc(f.forgotten, delivery.CompareIDs)
	for i := range f.slots {
		s := &f.slots[i]
		if i > 0 && s.id == f.slots[i-1].id {
			f.refuse(errcode.InvalidRequest, "a partition is named twice")
		}
		if s.acknowledges && f.fetches && f.epoch == shareEpochOpen {
			f.refuse(errcode.InvalidRequest, "the fetch that opens a share session cannot acknowledge")
		}
		f.named = append(f.named, s.id)
	}
}
