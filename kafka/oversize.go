package kafka

import (
	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
	"millrace/netio"
	"millrace/node/tier"
	"millrace/packed"
	"millrace/perf"
)

// The first batch of a response is sent even if it exceeds every limit (KIP-74). Such an oversize batch is one record or one packed
// append. If the budget for responses has no room for it, the response keeps only its outline. The payload is left out as holes, and
// is read from the log again as the peer takes it (oversizestream.go). No fetch waits for the memory of another, so a consumer that
// stalls holds up nobody.
const (
	// wholeBatchMax is the size up to which a first batch is always kept whole. It covers any block of several records.
	wholeBatchMax = model.BlockPayloadTarget + 4<<10
	// payloadMin is the size from which a key, a value or a record's headers are left out of an outline.
	payloadMin = 16 << 10
)

// isOversize reports whether size bytes of records need more memory than a response of limit bytes was granted.
func isOversize(size, limit int) bool { return size > max(limit, wholeBatchMax) }

// oversizeRoom returns the room for responses that oversize batches may take. They leave half of the budget to the others.
func (s *Server) oversizeRoom(c *netio.Conn) int64 {
	return s.replyRoom(c) - s.node.Config.QueuedRequestBytesMax/2
}

// chargeOversize charges an oversize batch to the budget, and reports whether it has room.
func (s *Server) chargeOversize(e *exchange, size int) bool {
	return int64(size) <= s.oversizeRoom(e.Conn) && e.Charge(int64(size))
}

// payloadKind names bytes that are the same in the log and in every format of a response.
type payloadKind uint8

const (
	recordKey payloadKind = iota
	recordValue
	recordHeaders
	packedBody
)

// recordPayloads returns a record's payloads by their kind, which is also their order in a response.
func recordPayloads(r *model.Record) [][]byte { return [][]byte{r.Key, r.Value, r.Headers} }

// payload is a hole in an outline.
type payload struct {
	kind payloadKind
	at   int // its position in outline.rest
	size int
	sum  uint32 // the CRC-32C of the bytes that were left out
}

// outline is an encoded batch or message without its large payloads. It holds no lease and no pooled memory.
type outline struct {
	log      tier.Log
	offset   int64 // of the record, or of the last one of a packed append
	rest     []byte
	payloads []payload
	omitted  int // the total size of the payloads
}

// outlineBatch returns the outline of a batch that has one record, or that is a packed append as it is stored.
func outlineBatch(log tier.Log, batch recordbatch.Served) *outline {
	first, next, _ := batch.Offsets()
	body := batch[recordbatch.HeaderSize:]
	if batch.Compressed() {
		return newOutline(log, next-1, batch, [][]byte{packedBody: body})
	}

	var r model.Record
	delta, _ := packed.ParseRecord(body, &r)
	return newOutline(log, first+delta, batch, recordPayloads(&r))
}

// newOutline copies encoded without the large ones of its payloads, which are subslices of it, indexed by their kind.
func newOutline(log tier.Log, offset int64, encoded []byte, payloads [][]byte) *outline {
	o := &outline{log: log, offset: offset}
	for kind, b := range payloads {
		if len(b) < payloadMin {
			continue
		}
		at := positionIn(encoded, b)
		o.rest = append(o.rest, encoded[:at]...)
		o.payloads = append(o.payloads, payload{kind: payloadKind(kind), at: len(o.rest), size: len(b), sum: perf.CRC32C(b)})
		o.omitted += len(b)
		encoded = encoded[at+len(b):]
	}
	o.rest = append(o.rest, encoded...)
	return o
}

// positionIn returns where a subslice that is not empty begins in whole. It compares addresses, and reads no byte.
func positionIn(whole, subslice []byte) (at int) {
	for &whole[at] != &subslice[0] {
		at++
	}
	return at
}

// writeTo appends the outline to a reply as its records field, with a hole for each payload.
func (o *outline) writeTo(w *replyWriter) {
	w.b = wire.AppendArrayLength(w.b, len(o.rest)+o.omitted, w.flexible)
	for _, p := range o.payloads {
		w.splices = append(w.splices, perf.Splice{At: len(w.b) + p.at, Piece: perf.Piece{To: p.size}})
	}
	w.b = append(w.b, o.rest...)
}
