package recordbatch

import (
	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

// A batch is stored "packed" if its append keeps the records as one compressed body in Kafka's format, which a fetch can send as it
// is. The body is the producer's own if it has the topic's codec and every client can read it. Otherwise the records are compressed
// here.
//
// With log append time the producer's body keeps its timestamps, and the header their base, as in Kafka. Only the batch's attribute and
// its max timestamp tell the time of the append. A client that overlooks them, as kafka-go does, sees the producer's times.

// keptBody is the compressed body of the packed append that the open batch becomes.
type keptBody struct {
	stream       []byte
	contentBytes int
	keepsTimes   bool // Whether the records have the producer's timestamp deltas.
	maxTimestamp int64
	buffer       *perf.Buffer // holds stream if it was compressed here
	charged      int64
}

func (d *Decoder) packs() bool { return d.limits.Pack.Codec != model.CodecNone }

// Compresses reports whether Prepare has to compress the open batch, which is too slow for an event loop.
func (d *Decoder) Compresses() bool {
	return d.packs() && (d.limits.Pack.Codec != d.batch.Codec() || d.form >= packed.Unusual)
}

// Prepare must be called between Open and EncodeAppend. If the batch is stored packed, it validates the records and builds the
// body, so that only a copy remains to be done under the shard's lock. It returns the errors of EncodeAppend, ErrMemory or
// ErrTooLarge.
func (d *Decoder) Prepare() (err error) {
	if !d.packs() {
		return nil
	}

	k := &d.kept
	k.maxTimestamp, err = d.walkRecords(nil, 0)
	if err != nil {
		return err
	}

	if d.Compresses() {
		return d.compress()
	}
	k.stream = d.batch.Records
	k.contentBytes = len(d.records)
	k.keepsTimes = true
	return nil
}

// compress makes the body from the uncompressed records. It first charges the buffer to the caller's memory budget, and releaseKept
// gives both back, also after an error.
func (d *Decoder) compress() (err error) {
	k := &d.kept
	method := d.limits.Pack
	size := len(d.records)
	if d.limits.LogAppendTime {
		size *= 2
	}
	if d.charge != nil {
		if !d.charge(int64(size)) {
			return refuse(ErrMemory, "cannot reserve %d bytes for compression (queued.max.request.bytes)", size)
		}
		k.charged = int64(size)
	}

	k.buffer = d.pool.Get(size)
	content := d.records
	room := k.buffer.B
	if d.limits.LogAppendTime {
		content = d.appendUntimed(room)
		room = content[len(content):]
	}
	k.contentBytes = len(content)
	k.stream, err = d.packer.Pack(room, method, content)
	if err != nil {
		return err
	}

	// As in Kafka, max.message.bytes applies again after a change of codec.
	if n := HeaderSize + len(k.stream); method.Codec != d.batch.Codec() && n > d.limits.BatchBytesMax {
		return refuse(ErrTooLarge, "the batch has %d bytes with the topic's compression.type %s, max.message.bytes is %d",
			n, method.Codec, d.limits.BatchBytesMax)
	}
	return nil
}

// appendUntimed appends the batch's records, which are validated, with timestamp deltas of 0. That makes none of them larger.
func (d *Decoder) appendUntimed(list []byte) []byte {
	for rest := d.records; len(rest) > 0; {
		offsetDelta, size := packed.ParseRecord(rest, &d.record)
		d.record.TimestampDelta = 0
		list = packed.AppendRecord(list, &d.record, offsetDelta)
		rest = rest[size:]
	}
	return list
}

func (d *Decoder) releaseKept() {
	k := &d.kept
	k.buffer.Release()
	if k.charged != 0 {
		d.charge(-k.charged)
	}
	*k = keptBody{}
}
