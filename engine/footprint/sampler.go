package footprint

import (
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/topicconfig"
	"millrace/packed"
	"millrace/perf"
)

// Limits of one probe.
const (
	probeBytes   = 64 << 10 // bytes sampled
	probeAppends = 32
	reachBytes   = 8 << 20 // how far back to search for an append header
	readBytes    = 2 << 20 // bytes read of one append
)

// sampler measures the appends at sampled positions. It is reused from probe to probe.
type sampler struct {
	identity   uint32
	config     *topicconfig.Topic
	topic      string
	lastPacked bool // the last compressed batch seen was stored packed

	file                  *ondisk.SegmentFile
	buffer, content, body []byte
	reader                packed.Reader
	packer                packed.Packer
}

// probe measures the positions [from, to) of a segment. Each append is weighted by its share of that range; otherwise the small
// appends after a large one would be overrepresented. Errors only shorten the sample.
func (s *sampler) probe(fsys diskio.FS, path string, from, to int64) (sum Size) {
	perf.GiveWay()
	var err error
	s.file, err = ondisk.OpenSegment(fsys, path)
	if err != nil {
		return sum
	}
	defer s.file.Close()

	position := s.findHeader(from)
	var h model.AppendHeader
	for n := 0; n < probeAppends && position < to; n++ {
		if err := h.Parse(s.read(position, model.HeaderSize), s.identity); err != nil {
			break
		}

		length := int64(h.Length)
		size := s.measure(&h, position)
		overlap := max(min(position+length, to)-max(position, from), 0)
		sum.Bytes += size.Bytes * overlap / length
		sum.Content += size.Content * overlap / length
		sum.Packed += size.Packed * overlap / length
		position += length
	}
	return sum
}

// findHeader returns the position of the append that contains the given byte, if its header is within reachBytes.
func (s *sampler) findHeader(position int64) int64 {
	var h model.AppendHeader
	for last := position; last > max(position-reachBytes, 0); last -= probeBytes {
		first := max(last-probeBytes, 0)
		b := s.read(first, int(last-first)+model.HeaderSize)
		for i := len(b) - model.HeaderSize; i >= 0; i-- {
			if model.IsHeader(b[i:]) && h.Parse(b[i:], s.identity) == nil {
				return first + int64(i)
			}
		}
	}
	return max(position, ondisk.SegmentHeaderSize)
}

// measure returns the sizes of an append. For one stored uncompressed, it extrapolates from the first records. It compresses those to
// estimate Packed, if millrace.keep.compressed=auto would change how they are stored. It returns zero if no record can be read.
func (s *sampler) measure(h *model.AppendHeader, position int64) Size {
	size := Size{Bytes: int64(h.Length), Content: int64(h.ContentLength), Packed: int64(h.Length)}
	if h.Packed() || h.Codec != model.CodecNone {
		s.lastPacked = h.Packed()
	}
	if h.BlockCount == 0 {
		return size
	}

	s.content = s.content[:0]
	all := size.Bytes - model.HeaderSize - int64(h.BlockCount)*model.BlockHeaderSize // stored bytes of all records
	var seen int64                                                                   // stored bytes of the sampled records
	stored := s.read(position, int(min(h.Length, readBytes)))
	r := &s.reader
	r.Reset(packed.Whole(h, stored))
	for seen < probeBytes && r.Next() {
		s.content = packed.AppendRecord(s.content, &r.Record, r.Record.Offset-h.BaseOffset)
		seen += int64(len(r.Raw()))
	}
	if seen == 0 {
		return Size{}
	}
	size.Content = int64(len(s.content)) * all / seen
	return size
}

func (s *sampler) read(position int64, n int) []byte {
	s.buffer = slices.Grow(s.buffer[:0], n)[:n]
	n, _ = s.file.ReadAt(s.buffer, position) // a short read fails verification later
	return s.buffer[:n]
}
