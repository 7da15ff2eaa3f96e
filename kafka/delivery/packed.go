package delivery

import (
	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/recordbatch"
	"millrace/node/queue"
	"millrace/packed"
)

// A packed append is sent as it is stored, or as an uncompressed slice of the acquired records. Slices are cut from the engine's cache of
// contents, so that an append is decompressed once for all fetches.

// lightUnpackBytesMax limits what a fetch decompresses with less effort than WithCodec.
const lightUnpackBytesMax = 256 << 10

// sendPacked sends records of the packed append at the start of the span.
func (r *Reader) sendPacked(c *queue.Claim, upTo int64) error {
	h := &r.span.Header
	end := h.LastOffset + 1
	if hasGaps(h) || r.mode == fetchcodec.Uncompressed {
		return r.sendSlice(c, upTo)
	}

	if r.f.Whole && end > c.Next && upTo == c.Next {
		r.full = r.delivered() && c.Deliveries == 1
		if r.full { // Leave the whole append to the next fetch.
			return nil
		}
		r.widen(c, end)
		upTo = c.Next
	}

	switch {
	case r.at == h.BaseOffset && end <= upTo:
		return r.send(c, upTo)
	case r.smallerWhole(c, min(upTo, end)):
		return r.sendPart(c, min(upTo, end))
	}
	return r.sendSlice(c, upTo)
}

// sendPart sends the records from r.at up to next of an append that is smaller than they are. A member decompresses all of a batch for
// each part of it that it acquires, so it gets the batch only if the topic names a codec, or its bytes are limited or billed.
func (r *Reader) sendPart(c *queue.Claim, next int64) (err error) {
	from := r.at
	if r.mode == fetchcodec.AsStored {
		err = r.sendSlice(c, next)
	} else {
		err = r.sendWhole(c, next)
	}
	r.f.EitherWayBytes += int(r.contentBytes(r.at - from))
	return err
}

// contentBytes estimates the uncompressed size of so many records of the packed append at the start of the span.
func (r *Reader) contentBytes(records int64) int64 {
	h := &r.span.Header
	return records * int64(h.ContentLength) / int64(h.RecordCount)
}

func (r *Reader) widen(c *queue.Claim, next int64) {
	defer r.p.unlock()
	if r.p.lock() && next <= r.limit {
		r.p.window.Widen(c, r.lease, next)
	}
}

// smallerWhole reports whether the append may stand in for its records from r.at up to next, and takes fewer bytes than they do.
// Clients skip what they have not acquired, since Kafka always sends whole batches. No record may be in a response twice, and one that has
// failed before comes without its neighbours.
func (r *Reader) smallerWhole(c *queue.Claim, next int64) bool {
	h := &r.span.Header
	preceded := r.delivered() && r.f.Acquired[len(r.f.Acquired)-1].Next > h.BaseOffset
	endsClaims := (next == c.Next || next > h.LastOffset) && r.nextClaim > h.LastOffset
	return int64(h.Length)-model.HeaderSize < r.contentBytes(next-r.at) && int(h.Length) <= r.f.Bytes &&
		c.Deliveries == 1 && !preceded && endsClaims && h.LastOffset < r.limit
}

// sendWhole sends the append as it is stored, and delivers its records from r.at up to next.
func (r *Reader) sendWhole(c *queue.Claim, next int64) error {
	before := r.f.Size()
	if err := r.encode(r.span.Header.LastOffset + 1); err != nil {
		return err
	}

	r.full = r.f.Size() == before
	if !r.full {
		r.f.Bytes -= r.f.Size() - before
		r.deliver(r.at, next, c.Deliveries)
	}
	return nil
}

// sendSlice sends the append's records from r.at up to upTo without a codec.
func (r *Reader) sendSlice(c *queue.Claim, upTo int64) (err error) {
	content, err := r.leaseContent()
	if err != nil {
		return err
	}
	defer func() { content.Release(r.at > r.span.Header.LastOffset /* finished */) }()

	list, _ := content.Range(r.at, upTo)
	if len(list) > hugeBytes && r.effort < WithCodec {
		return ErrNeedsCPU
	}

	f := r.f
	before := f.Size()
	r.prepare(upTo, len(list)+recordbatch.HeaderSize)
	f.Batches.B, r.result.NextOffset, err = recordbatch.AppendSlice(f.Batches.B, &r.in, list)
	if err == nil {
		r.sent(c, before)
	}
	return err
}

// leaseContent returns the content of the append at the start of the span.
func (r *Reader) leaseContent() (*packed.Content, error) {
	h := &r.span.Header
	cache := r.p.found.Shard.Contents()
	if content := cache.Cached(r.p.id, h); content != nil {
		return content, nil
	}

	switch {
	case cache.WouldEvict(h) && r.givesWay():
		return nil, ErrNoRoom
	case r.effort < WithCodec && r.f.unpackedBytes+int(h.ContentLength) > lightUnpackBytesMax:
		return nil, ErrNeedsCPU
	}
	r.f.unpackedBytes += int(h.ContentLength)
	r.f.DecodedBytes += int(h.ContentLength)

	r.unpacking = unpacking{reader: r}
	err := engine.Guard(&r.unpacking)
	return r.unpacking.content, err
}

// unpacking decompresses the append at the start of a Reader's span.
type unpacking struct {
	reader  *Reader
	content *packed.Content
}

// RunGuarded implements engine.Guarded.
func (u *unpacking) RunGuarded() (err error) {
	r := u.reader
	u.content, err = r.p.found.Shard.Contents().Unpack(r.p.id, &r.span.Header, r.span.Bytes(), r.effort == WithCodec /* wait */)
	return err
}
