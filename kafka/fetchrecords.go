package kafka

import (
	"cmp"
	"errors"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/topicconfig"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/recordbatch"
	"millrace/packed"
	"millrace/perf"
)

// fetchEncoder writes the records of one partition at a time. A loop has one, and each worker that encodes
// takes one.
type fetchEncoder struct {
	pool   *perf.Pool
	in     recordbatch.Input
	result recordbatch.Result
	dst    []byte
	pieces []perf.Piece // The current partition's records; each piece holds a reference to its buffer.

	measured int // The result of measuring.RunGuarded.

	compressor recordbatch.Compressor // used on workers only
	compresses bool                   // Whether the current partition needs the compressor.
	swollen    bool                   // Whether its last piece lacks a codec that other consumers would get.
}

func (c *fetchEncoder) init(s *Server) {
	c.pool = s.o.Pool
	c.compressor.Pool = s.o.Pool
	c.in.Thresholds = s.thresholds
}

// RunGuarded implements engine.Guarded. Encoding needs the guard because it reads memory-mapped bytes.
func (c *fetchEncoder) RunGuarded() (err error) {
	if c.compresses {
		c.dst, err = c.compressor.AppendBatches(c.dst, &c.in, &c.result)
		return err
	}
	c.dst, err = recordbatch.AppendBatches(c.dst, &c.in, &c.result)
	return err
}

// add appends p to c.pieces, joining neighbours.
func (c *fetchEncoder) add(p perf.Piece) {
	if n := len(c.pieces) - 1; n >= 0 && c.pieces[n].Buffer == p.Buffer && c.pieces[n].To == p.From {
		c.pieces[n].To = p.To
		return
	}
	p.Buffer.Retain()
	c.pieces = append(c.pieces, p)
}

// collectRecords puts the records of a partition into c.pieces: first the cached ones, then those of the span. Only the first
// records of the whole response may exceed the limits (KIP-74). Damage is reported only if no records precede it. It sets
// s.recordBytes, or else s.code to report the damage.
func (f *fetchRequest) collectRecords(c *fetchEncoder, s *fetchSlot) {
	hit, all := f.takeCached(c, s)
	s.recordBytes = hit

	if all && s.spanBytes > 0 {
		c.swollen = false
		at, err := f.encodeSpan(c, s)
		if c.swollen && s.codecs.Mode == fetchcodec.AsStored {
			f.swollenBytes += s.recordBytes - hit
		}
		if err != nil && s.recordBytes == 0 {
			place := f.place(s)
			place.segment, place.position = s.span.PlaceOf(at)
			fellBack := s.found.Log().FallBack(&s.span, s.spanOffset, err)
			if fellBack { // The client asks again, and gets the object store's copy.
				f.loop.server.metrics.CorruptReads.Add(1)
			} else {
				s.code = f.loop.server.readFailed(place, err)
			}
		}
	}

	if s.recordBytes > 0 {
		s.found.Shard.Throughput().Served(s.recordBytes)
		s.found.Shard.Throughput().ServedFrom.Store(s.offset)
		hit = max(hit-s.recodedBytes, 0)
		traffic := &s.found.Shard.ConsumerCache().Cache().Consumers
		traffic.HitBytes.Add(int64(hit))
		traffic.MissBytes.Add(int64(s.recordBytes - hit))
	}
}

// encodeSpan encodes the span of s piece by piece, and returns the position in it at which it stopped. For a consumer that is far
// behind it encodes only the beginning, and leaves a hole that is filled while the response is sent (fetchstream.go).
func (f *fetchRequest) encodeSpan(c *fetchEncoder, s *fetchSlot) (at int, err error) {
	// The response will be converted to a version that Kafka 4 has removed, which needs the producer's codec and the log.
	if old := f.e.old; old != nil {
		old.fetch.NoteCodec(string(f.name(s)), s.partition, cmp.Or(packed.Configured(s.found.Config).Codec, s.span.Header.Codec))
		old.logs[topicPartition{string(f.name(s)), s.partition}] = s.found.Log()
	}

	c.compresses = s.compresses
	if c.compresses {
		c.compressor.Method = packed.Configured(s.found.Config)
	}
	in := &c.in
	in.Mode = s.codecs.Mode
	in.NoZstd = s.codecs.NoZstd
	in.UpTo = s.upTo
	in.AtBlock = s.span.AtBlock
	in.Header = s.span.Header
	in.Identity = s.found.Shard.Identity()
	in.From = s.spanOffset
	in.AfterEmpty = false // The cache has no empty batches.

	t := f.thresholds()
	span := s.span.Bytes()
	cachedBytes := s.recordBytes
	streams := f.streams(s)
	window := t.PieceBytes // The stored bytes that make one piece.
	if streams {
		window = s.headBytes(t)
	}

	for {
		end := min(at+window, len(span))
		err = f.encodePiece(c, s, span[at:end])
		at += c.result.Consumed
		encoded := s.recordBytes - cachedBytes

		switch {
		case end == len(span):
			return at, err
		case errors.Is(err, model.ErrShort): // The next block is larger than the window.
			window *= 2
		case err != nil || c.result.Consumed == 0:
			return at, err
		case streams && encoded >= t.StreamHeadBytes/16: // Enough to estimate the ratio of encoded to stored size.
			f.leaveHole(c, s, at, encoded)
			return at, nil
		}

		in.AtBlock = c.result.AtBlock //path: encode: in several pieces
		in.From = c.result.NextOffset
		in.AfterEmpty = c.result.EndsEmpty
	}
}

// encodePiece encodes as much of stored as the limits allow, adds it to c.pieces and offers it to the cache. c.result tells how far
// it got. An oversize first batch for which there is no memory becomes the response's outline instead; see oversize.go.
func (f *fetchRequest) encodePiece(c *fetchEncoder, s *fetchSlot, stored []byte) error {
	in := &c.in
	result := &c.result
	in.MaxBytes = max(min(s.maxBytes-s.recordBytes, f.maxBytes-f.bytes), 0)
	in.AtLeastOne = f.bytes == 0

	b := c.pool.Get(min(len(stored), in.MaxBytes))
	defer b.Release()
	in.Span = stored
	c.dst = b.B
	// Guard calls c.RunGuarded, and turns a fault in the mapped bytes into an error.
	err := engine.Guard(c)
	b.B = c.dst
	in.Span = nil
	c.dst = nil
	if err != nil || len(b.B) == 0 {
		return err
	}

	outlined := false
	if isOversize(len(b.B), in.MaxBytes) {
		charged := f.loop.server.chargeOversize(f.e, len(b.B))
		outlined = !charged
	}
	if outlined && recordbatch.Served(b.B).Compressed() && !s.span.Header.Packed() {
		// The log lacks the bytes that were compressed for this fetch, so the record is streamed uncompressed.
		in.Mode = fetchcodec.AsStored
		in.Header = s.span.Header
		return f.encodePiece(c, s, stored)
	}

	s.recordBytes += len(b.B)
	f.bytes += len(b.B)
	f.records += result.Records
	if outlined {
		f.e.outline = outlineBatch(s.found.Log(), b.B)
		f.maxBytes = 0 // A response has one stream, so no other records follow.
		return nil
	}

	c.add(perf.Piece{Buffer: b, To: len(b.B)})
	// The cache serves all consumers, so it takes nothing that depends on which one has asked.
	c.swollen = result.Swollen && s.found.Config.Compression == topicconfig.CompressionProducer
	if !c.swollen && !c.compresses {
		cut := in.MaxBytes < len(stored) && result.Consumed < len(stored) && result.NextOffset < in.UpTo
		f.cacheEncoded(s, b, in.From, result.NextOffset, cut)
	}
	return nil
}
