package recordbatch

import "millrace/engine/model"

// A fetch uses these estimates to choose how many stored bytes to read, and to announce the size of records that it encodes only while
// it sends them. An append is the stored form of a batch. It holds its records in blocks, each of which is served as one batch, unless
// it is packed: then it has one compressed body, which is served unchanged behind a batch header.

// ServedSize estimates from its header how many bytes AppendBatches makes of an append. Tiny records shrink to a quarter of their
// stored size. The estimate tends to be high, by a few bytes a record, and is at most the stored length.
func ServedSize(h *model.AppendHeader) int64 {
	size := int64(h.Length) - model.HeaderSize
	if h.Packed() || h.RecordCount == 0 || h.BlockCount == 0 {
		return HeaderSize + size
	}

	records, blocks := int64(h.RecordCount), int64(h.BlockCount)
	size -= blocks*model.BlockHeaderSize + records*model.RecordOverhead
	// A record has a byte each for attributes, timestamp, key and headers, an offset delta, and its own and its value's length.
	overhead := 4 + varintLen(records/blocks) + 2*varintLen(size/records)
	if h.MaxTimestamp != h.BaseTimestamp {
		overhead-- // size already counts the timestamps of some records.
	}
	return min(size+blocks*HeaderSize+records*int64(overhead), int64(h.Length))
}

// LeastServedSize is a low estimate of the bytes that AppendBatches makes of an append. ServedSize counts some bytes twice if records
// have keys, headers or timestamps.
func LeastServedSize(h *model.AppendHeader) int64 {
	const countedTwiceMax = 4
	if h.Packed() {
		return ServedSize(h)
	}
	return ServedSize(h) - countedTwiceMax*int64(h.RecordCount)
}

// ServedBytes sums ServedSize over the leading appends of Span that AppendBatches serves whole. It reads only their headers. It
// stops before an append that is incomplete, reaches UpTo, would take the sum beyond MaxBytes, or needs a Compressor. AppendBatches may
// serve a part or all of such an append.
func (in *Input) ServedBytes() (bytes int) {
	var h model.AppendHeader
	for rest := in.Span; h.Parse(rest, in.Identity) == nil && int(h.Length) <= len(rest); rest = rest[h.Length:] {
		size := int(ServedSize(&h))
		if h.LastOffset >= in.UpTo || in.NeedsCompressor(&h) || bytes+size > in.MaxBytes {
			break
		}
		bytes += size
	}
	return bytes
}
