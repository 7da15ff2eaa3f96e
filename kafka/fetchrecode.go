package kafka

import (
	"math"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tailcache"
	"millrace/engine/topicconfig"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/recode"
	"millrace/kafka/recordbatch"
	"millrace/node/work"
	"millrace/packed"
	"millrace/perf"
)

// Records that a consumer gets in another codec than they are stored in come as finished batches from package recode, so the limits of
// a fetch count them as they are sent. A loop's plan takes the batches that are ready. If it meets more such records, a worker plans
// again, and makes them or waits for them. Whatever that cannot get is left to the span, whose encoder also reports damage, waits for
// room, and streams oversize records.

const (
	// recodeTimeMax is the time after which a worker sends what it has: records that shrink a thousandfold would never fill a response.
	// It includes the wait for the worker, so that turns get shorter as the queue grows.
	recodeTimeMax = 500 * time.Millisecond
	// The work ahead of a consumer is aheadFactor times what it has just got, so one that goes elsewhere wastes no more than that.
	aheadFactor   = 2
	aheadBytesMax = 8 << 20
	// recodedRunBytes is the size up to which adjacent batches are leased together. It is below leastReply.
	recodedRunBytes = 32 << 10
)

// recoding is the part of a fetchRequest that a plan notes about recoded records.
type recoding struct {
	needed  bool      // Whether some partition has records that are still to be recoded.
	history bool      // Whether some of those are not the newest of their log.
	until   time.Time // When a worker that recodes stops. It is zero until the request goes to one.
	made    bool      // Whether the plan has waited for a piece.
	unsent  int       // The bytes of pieces that were waited for, less those that the response has taken of any.
	content int       // The uncompressed size of the batches that the response has taken.
}

// class returns the class of worker for a response that needs recoding. Consumers that keep up must not queue behind replays.
func (r *recoding) class() work.Class {
	if r.history {
		return work.Replay
	}
	return work.Busy
}

// queue notes that the request goes to a worker of the given class.
func (r *recoding) queue(class work.Class) {
	if class == work.Replay || class == work.Busy {
		r.until = time.Now().Add(recodeTimeMax)
	}
}

// mayMake reports whether the plan may make a piece, or wait for one. It may not while more than half of such work is left over, as it
// is if the batches of many partitions exceed their limits.
func (r *recoding) mayMake(sent int) bool {
	return !r.until.IsZero() && (sent == 0 || !r.made || (r.unsent <= sent && time.Now().Before(r.until)))
}

// stopped reports whether a worker that recodes has done its share.
func (r *recoding) stopped(sent int) bool { return !r.until.IsZero() && !r.mayMake(sent) }

// awaitsRecoder reports whether the planned request has yet to go to a worker that recodes.
func (f *fetchRequest) awaitsRecoder() bool { return f.recoding.needed && f.recoding.until.IsZero() }

// recodes reports whether s takes recoded batches from the cache. The response to an old version is converted afterwards anyway.
func (f *fetchRequest) recodes(s *fetchSlot) bool {
	in := recordbatch.Input{Mode: s.codecs.Mode, NoZstd: s.codecs.NoZstd}
	return in.MayRecode() && f.e.old == nil
}

// planRecoded leases recoded batches for s from s.spanOffset on, as planCached does cached ones. sent is the size of the records that
// the response has so far. With full, the partition gets no span.
func (f *fetchRequest) planRecoded(s *fetchSlot, limit, sent int, block bool) (bytes int, full bool) {
	cache := f.loop.server.recoded
	source := recode.Source{
		Key:        s.codecs,
		Log:        s.found.Log(),
		Method:     packed.Configured(s.found.Config),
		UpTo:       s.state.HighWatermark,
		PieceBytes: max(min(s.maxBytes, f.maxBytes, f.thresholds().PieceBytes), 1),
		Quota:      f.quota,
	}

	start := s.spanOffset
	for !full && (s.spanOffset < s.upTo || f.listMoreAborted(s, block)) {
		piece, coming := cache.Lease(s.codecs, s.spanOffset)
		if piece.Buffer == nil && f.recoding.mayMake(sent+bytes) {
			piece, coming = cache.Obtain(&source, s.spanOffset, limit-bytes), false
			if piece.Buffer != nil {
				f.recoding.made = true
				f.recoding.unsent += len(piece.Buffer.B)
			}
		}
		if piece.Buffer == nil {
			// The plan of a worker that has stopped recoding leaves the rest to the next fetch.
			full = coming || (bytes > 0 && f.recoding.stopped(sent+bytes))
			f.recoding.needed = f.recoding.needed || coming
			f.recoding.history = f.recoding.history || coming
			break
		}

		from := s.spanOffset
		first := sent+bytes == 0
		room := limit - bytes
		if first && !piece.Kept() {
			room = f.extendToPiece(piece, room)
		}
		taken, refused := f.takePiece(s, piece, room, first)
		f.recoding.unsent -= taken
		f.recoding.content += int(int64(piece.Content) * int64(taken) / int64(len(piece.Buffer.B)))
		cache.Release(piece, s.spanOffset == piece.Next)
		bytes += taken
		full = refused || bytes >= limit
		if s.spanOffset == from {
			break
		}
	}

	if s.spanOffset > start && s.outdated() {
		tailcache.Release(f.cached[s.cachedTo:])
		f.cached = f.cached[:s.cachedTo]
		s.spanOffset = start
		return 0, false
	}
	s.cachedTo = len(f.cached)
	s.recodedBytes = bytes
	if bytes > 0 && s.spanOffset < s.upTo {
		s.behind = true
		f.farBehind = true
		f.e.conn.beginWaitInterval()
		cache.Ahead(&source, s.spanOffset, min(aheadFactor*bytes, aheadBytesMax))
	}
	return bytes, full
}

// outdated reports whether the log has lost or changed records since s was resolved, which pieces do not notice. The shard may then have
// forgotten an aborted transaction whose records they still hold.
func (s *fetchSlot) outdated() bool {
	view := s.found.Shard.ConsumerCache().View()
	view.Form = s.codecs.View.Form
	return view != s.codecs.View || s.offset < s.found.Log().State().LogStart
}

// takePiece leases the batches of a piece from s.spanOffset on that fit in room, and moves s.spanOffset past them. refused is whether the
// next one did not fit. A first batch may exceed the room, unless it is too large to be kept in memory. Empty batches are left out, since
// a response must not have two in a row.
func (f *fetchRequest) takePiece(s *fetchSlot, piece recode.Piece, room int, first bool) (bytes int, refused bool) {
	b := piece.Buffer
	run := -1 // The index in f.cached of the last run of batches.
	for at, size := 0, 0; at < len(b.B); at += size {
		batch := recordbatch.FirstServed(b.B[at:])
		base, next, records := batch.Offsets()
		size = len(batch)
		if next <= s.spanOffset || records == 0 {
			continue
		}
		if int64(records) <= s.spanOffset-base {
			return bytes, false // Compaction may have left it no record from there on, which readToRecord finds out.
		}
		begins := first && bytes == 0
		if next > s.upTo || (begins && isOversize(size, min(room, f.loop.server.fetchRoom(f.e.Conn)))) {
			return bytes, false
		}
		if !begins && bytes+size > room {
			return bytes, true
		}

		if run < 0 || f.cached[run].To != at || f.cached[run].Len()+size > recodedRunBytes {
			b.Retain()
			run = len(f.cached)
			f.cached = append(f.cached, tailcache.Batch{Piece: perf.Piece{Buffer: b, From: at, To: at}, Offset: s.spanOffset})
		}
		f.cached[run].To += size
		f.cached[run].Next = next
		f.cached[run].Records += records
		s.spanOffset = next
		bytes += size
	}

	if piece.Next < s.upTo { // Otherwise the consumer needs an empty batch to get there.
		s.spanOffset = piece.Next
	}
	return bytes, false
}

// extendToPiece returns the limit for a response that begins with a piece which the cache has no room for. A large one is a single packed
// append, which Kafka sends whole (KIP-74). In parts it would be decompressed again for each.
func (f *fetchRequest) extendToPiece(piece recode.Piece, limit int) int {
	size := len(piece.Buffer.B)
	if size <= 4*max(limit, wholeBatchMax) || !f.loop.server.chargeOversize(f.e, size) {
		return limit
	}
	f.maxBytes = max(f.maxBytes, size)
	return size
}

// listMoreAborted raises an s.upTo that listAborted has lowered, and reports whether it could. A list from the object store ends with its
// chunk, which compressed is only a fraction of a response.
func (f *fetchRequest) listMoreAborted(s *fetchSlot, block bool) bool {
	from := s.upTo
	if !f.readCommitted || from >= s.state.LastStable || !s.found.Log().Remote(from) {
		return false
	}
	all, upTo, err := s.found.Log().AppendAborted(f.aborted, from, s.state.LastStable, block)
	if err != nil {
		return false
	}

	added := slices.DeleteFunc(all[s.abortedTo:], func(a model.Aborted) bool { return a.First < from }) // These are listed already.
	f.aborted = all[:s.abortedTo+len(added)]
	s.abortedTo = len(f.aborted)
	s.upTo = upTo
	return true
}

// surveySpan notes whether the span of s needs a compressor. A worker that recodes keeps such a span only if the response has nothing
// else, since the encoder would cut it to the limit before it compresses. It reports whether the span is kept.
func (f *fetchRequest) surveySpan(s *fetchSlot, sent int) bool {
	f.survey.Input = recordbatch.Input{
		Span: s.span.Bytes(), AtBlock: s.span.AtBlock, Header: s.span.Header, UpTo: s.upTo, Mode: s.codecs.Mode, NoZstd: s.codecs.NoZstd,
	}
	f.survey.plainBytesMax = math.MaxInt
	if topic := s.found.Config; topic.Compression == topicconfig.CompressionProducer && f.e.old == nil {
		f.survey.plainBytesMax = max(topic.MessageBytesMax, model.BlockPayloadTarget) // A smaller block may hold many records.
	}
	f.survey.found = f.survey.NeedsCompressor(&s.span.Header)
	if f.survey.MayRecode() || s.span.Len() > f.survey.plainBytesMax {
		_ = engine.Guard(&f.survey) // If the read faults, so does the encoder's, which reports it.
	}
	f.survey.Span = nil
	s.codecs.Mode = f.survey.Mode
	s.compresses = f.survey.found
	if !s.compresses {
		return true
	}

	f.recoding.needed = true
	f.recoding.history = f.recoding.history || s.span.Borrowed() || s.span.Limited() || s.span.EndsBelow(s.upTo)
	return f.recoding.until.IsZero() || !f.recodes(s) || sent == 0 || (s.spanOffset == s.offset && f.recoding.mayMake(sent))
}

// spanSurvey looks for an append that needs a compressor.
type spanSurvey struct {
	recordbatch.Input
	// plainBytesMax is the size beyond which a record changes Mode to fetchcodec.AsProduced. Kafka sends no batch beyond the topic's limit,
	// and a consumer may refuse one that is much larger.
	plainBytesMax int
	found         bool
}

// RunGuarded implements engine.Guarded.
func (v *spanSurvey) RunGuarded() error {
	if v.Swells(v.plainBytesMax) { //rule: a large record gets its codec again; off: false
		v.Mode = fetchcodec.AsProduced
	}
	v.found = v.found || (v.MayRecode() && v.Recodes())
	return nil
}
