package kafka

import (
	"cmp"
	"errors"

	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/kafka/errcode"
	"millrace/kafka/recordbatch"
	"millrace/node/tier"
	"millrace/packed"
)

// plan leases the bytes that each partition can serve, within the limits of the request. Unless block is set, it touches
// neither the disk nor non-resident pages, and returns needsDisk if it would have to. It also does so if all records would have to wait for
// room to be decoded in. total is the room that the records need. With
// needsDisk it holds no lease. A failed read becomes the error of its partition. plan also sets f.offered and f.capped, by which
// due decides whether to wait for more.
func (f *fetchRequest) plan(block bool) (total int, needsDisk bool) {
	f.aborted = f.aborted[:0]
	f.capped = false
	f.farBehind = false
	f.offered = 0
	f.planned = 0
	f.postponed = nil
	f.recoding = recoding{until: f.recoding.until}

	left := f.maxBytes
	for i := range f.slots {
		f.giveWayAt(i)
		s := &f.slots[i]
		s.abortedFrom, s.abortedTo = 0, 0
		s.spanOffset = s.offset
		s.recodedBytes = 0
		replyFull := left <= 0 && total > 0
		if !s.hasRecords() || replyFull {
			continue
		}
		if block && total > 0 && s.found.Shard.Store().ShortOfFiles() {
			continue // Reading it may open another file, so it is left to the next fetch.
		}

		// If it is time to wait for room, the plan of a loop goes on to the read, which leaves the fetch to a worker.
		if s != f.awaited && f.lacksRoom(s) && (block || !f.e.conn.dueForChunk()) {
			f.postponed = cmp.Or(f.postponed, s)
			continue
		}

		err := f.listAborted(s, block)
		if errors.Is(err, engine.ErrNeedsLoad) {
			f.releaseSpans()
			return 0, true
		}
		if err != nil {
			f.readFailed(s, err)
			continue
		}

		// A partition's records come from the tail cache as far as it has them, then as recoded batches, and from a span after that.
		limit := max(min(s.maxBytes, left), 1)
		cached, full := f.planCached(s, limit, left == f.maxBytes)
		if !full && f.recodes(s) {
			var recoded int
			recoded, full = f.planRecoded(s, limit-cached, total+cached, block)
			cached += recoded
		}
		total += cached
		left -= cached
		limit = max(limit-cached, 0)
		f.planned += cached

		if !full && s.spanOffset < s.upTo {
			// A worker that has stopped recoding decodes no further chunks, which it would not use.
			sent, err := f.planSpan(s, limit, total, block && !f.recoding.stopped(total))
			if errors.Is(err, engine.ErrNeedsLoad) && block {
				err = nil
			} else if errors.Is(err, engine.ErrNeedsLoad) {
				f.releaseSpans()
				return 0, true
			}
			if errors.Is(err, engine.ErrNoRoom) {
				f.postponed = cmp.Or(f.postponed, s)
			} else if err != nil && cached == 0 {
				f.readFailed(s, err)
			}
			left -= sent
		}

		f.offered += s.offers(cached, full, total == 0)
		total += min(s.spanBytes, limit)
		if block && f.awaitsRecoder() {
			break // A worker that recodes will plan again.
		}
	}

	if f.postponed != nil && total == 0 && !f.awaitsRecoder() {
		f.releaseSpans()
		return 0, true
	}
	if (left <= 0 || f.postponed != nil) && total > 0 {
		f.capped = true
	}
	return min(total, max(f.maxBytes, 1)), false
}

// fewBatchesBytes is the limit up to which one missing batch would leave much of a response empty. There it is better to lease too
// much, although the encoder may then have to cut the last batch.
const fewBatchesBytes = 256 << 10

// planSpan leases the stored bytes for limit bytes of the response, and estimates how many they will be there. total is what the
// response has so far.
func (f *fetchRequest) planSpan(s *fetchSlot, limit, total int, block bool) (sent int, err error) {
	// The form converts between stored bytes and bytes in a response.
	form := engine.Form(recordbatch.ServedSize)
	s.span.Form = form
	if limit <= fewBatchesBytes {
		s.span.Form = recordbatch.LeastServedSize
	}
	s.span.IfFull = engine.SkipIfFull
	if s == f.awaited {
		s.span.IfFull = engine.ExceedIfFull // Its records may begin only in the chunk after the one that it has waited for.
	}
	err = f.readToRecord(s, limit, block)
	f.decodedBytes += s.span.TakeDecoded()
	s.span.Form = nil // The later reads of a stream count stored bytes.
	if err != nil || s.span.Len() == 0 {
		return 0, err
	}

	if s.upTo < s.state.HighWatermark && f.minBytes > 1 {
		// As in Kafka, nothing at or above the last stable offset counts towards minBytes.
		s.span.EndBefore(s.upTo)
	}
	if kept := f.surveySpan(s, total); !kept {
		s.span.Release()
		return 0, nil
	}
	if s.span.Decoded() {
		f.e.conn.beginWaitInterval()
	}
	s.spanBytes = s.span.Len()
	s.behind = block || s.span.Limited()
	f.farBehind = f.farBehind || s.farBehind(f.thresholds())
	// A span ends with its chunk or its segment, and objects never grow, so waiting would not make it longer.
	f.capped = f.capped || s.span.Remote() || s.span.EndsBelow(s.upTo)

	sent = form.Sent(&s.span.Header, s.spanBytes)
	goesWhole := f.planned == 0 && s.spanBytes > wholeBatchMax // It may be a first batch, which is exempt from the limits.
	if sent > limit && !goesWhole {
		// Only a part of its one block is encoded.
		f.planned += form.Stored(&s.span.Header, limit)
	} else {
		f.planned += s.spanBytes
	}
	return sent, nil
}

// loopReadsMax limits the reads that an event loop spends on finding a partition's next record. A worker does the rest.
const loopReadsMax = 16

// readToRecord leases the span of s, and first moves s.spanOffset past the appends of which compaction has left no record from there on.
// kafkajs and kafka-go go on after the last record that they have got, so a response without one would be the answer for ever.
func (f *fetchRequest) readToRecord(s *fetchSlot, limit int, block bool) error {
	for reads := 0; ; reads++ {
		from := s.spanOffset
		h := &s.span.Header
		err := s.found.Log().ReadUnlessStalled(&s.span, from, s.upTo, limit, block)
		if err != nil || s.span.Len() == 0 || int64(h.RecordCount) > max(from-h.BaseOffset, 0) {
			return err
		}
		if !block && (h.Packed() || reads == loopReadsMax) {
			s.span.Release()
			return engine.ErrNeedsLoad
		}

		f.search.slot = s
		f.search.next = from
		_ = engine.Guard(&f.search) // If the read faults, so does the encoder's, which reports it.

		// If no record follows, the consumer needs an empty batch to get to the end.
		passes := f.search.next > from && (f.search.next < s.upTo || f.listMoreAborted(s, block))
		if !passes { //rule: a fetch reads on to a record; off: true
			return nil
		}
		s.spanOffset = f.search.next
	}
}

// recordSearch moves next past the appends at the start of a slot's span that have no record from there on. It stops at damage, and
// decompresses only the first append.
type recordSearch struct {
	slot   *fetchSlot
	next   int64
	reader packed.Reader
}

// RunGuarded implements engine.Guarded.
func (r *recordSearch) RunGuarded() error {
	span, shard := &r.slot.span, r.slot.found.Shard
	source := packed.Source{Bytes: span.Bytes(), AtBlock: span.AtBlock, Header: span.Header, Identity: shard.Identity(),
		From: r.next, UpTo: r.slot.upTo, UnpackBytesMax: 1}
	if span.Header.Packed() {
		source.UpTo = min(source.UpTo, span.Header.LastOffset+1)
		source.UnpackBytesMax = 0
		source.Cache, source.Shard = shard.Contents(), shard.ID()
	}

	defer r.reader.Close()
	r.reader.Reset(source)
	if r.reader.Next() {
		r.next = max(r.next, r.reader.Header.BaseOffset)
	} else {
		r.next = r.reader.NextOffset()
	}
	return nil
}

// offers returns how much a planned partition counts towards minBytes. A span counts by its stored size: an estimate of its size
// in the response may be too low, and would then hold up a consumer. first is whether the span begins the response, whose first
// batch may exceed the limits. cached and full are the results of planCached.
func (s *fetchSlot) offers(cached int, full, first bool) int {
	bytes := max(s.maxBytes, 1)
	if !full && !s.span.Limited() {
		bytes = min(bytes, cached+s.spanBytes)
	}
	if first && s.spanBytes > 0 {
		bytes = max(bytes, int(s.span.Header.Length))
	}
	return bytes
}

// listAborted lists the slot's aborted transactions. It must run before the records are leased: a shard forgets a transaction
// once its records are deleted, but a lease would still hold them.
func (f *fetchRequest) listAborted(s *fetchSlot, block bool) (err error) {
	if !f.readCommitted {
		return nil
	}

	stable := s.upTo
	s.abortedFrom = len(f.aborted)
	f.aborted, s.upTo, err = s.found.Log().AppendAborted(f.aborted, s.offset, stable, block)
	s.abortedTo = len(f.aborted)
	f.capped = f.capped || s.upTo < stable
	return err
}

// readFailed records why a partition returns no records. Waiting for the object store is not an error. A follower that gets nothing
// from the store, or has just deleted the records, refers the client to the leader, which may have them on its disk.
func (f *fetchRequest) readFailed(s *fetchSlot, err error) {
	log := s.found.Log()
	s.loading = err == tier.ErrLoading
	if !s.loading {
		s.code = f.loop.server.readFailed(f.place(s), err)
	}

	leaderMayHave := log.Remote(s.offset) || s.code == errcode.OffsetOutOfRange
	if s.atLeader || !leaderMayHave {
		return
	}
	if !s.loading || log.StoreFails() {
		s.code = errcode.NotLeaderOrFollower
		if f.rack != "" {
			s.sendToLeader(f)
			f.capped = f.capped || s.readReplica >= 0 // The referral does not wait for the end of a long poll.
		}
	}
}

// changed reports whether a partition may have more to serve than when it was planned.
func (s *fetchSlot) changed() bool {
	log := s.found.Log()
	if log.State() != s.state {
		return true
	}
	if !s.loading {
		return false
	}

	// The end of a download does not show in the log's state, so try to read.
	defer s.span.Release()
	return log.Read(&s.span, s.spanOffset, s.upTo, 1, false /* block */) != tier.ErrLoading
}

// releaseSpans ends the leases of plan.
func (f *fetchRequest) releaseSpans() {
	f.cached = tailcache.Release(f.cached)
	for i := range f.slots {
		s := &f.slots[i]
		s.cachedFrom, s.cachedTo = 0, 0
		if s.spanBytes > 0 {
			s.span.Release()
			s.spanBytes = 0
		}
	}
}
