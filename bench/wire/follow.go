package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

var errNotAsked = errors.New("it was not asked for")

// Follow consumes some partitions with the size limits of Java's consumer, until done accepts its positions. It checks each batch's offsets
// and checksum, but decompresses nothing. It returns the time of the last record.
func (c *Conn) Follow(topic string, positions []Position, done func([]Position) bool) (last time.Time, err error) {
	limits := FetchLimits{WaitMs: 100, MinBytes: 1, MaxBytes: 50 << 20, MaxPartitionBytes: 1 << 20}
	var session Session
	var request []byte
	var parts []Fetched
	for !done(positions) {
		request = session.AppendFetch(request[:0], 0, topic, positions, limits)
		if err := c.Write(request); err != nil {
			return last, err
		}
		frame, err := c.Read()
		if err != nil {
			return last, err
		}
		var code int16
		if parts, code, err = ParseFetch(parts[:0], frame); err != nil || code != 0 {
			return last, cmp.Or(err, kerr.ErrorForCode(code))
		}
		session.Answered(frame)

		for _, part := range parts {
			i := slices.IndexFunc(positions, func(p Position) bool { return p.Partition == part.Partition })
			if i < 0 || part.Code != 0 {
				return last, fmt.Errorf("fetch partition %d: %w", part.Partition, cmp.Or(kerr.ErrorForCode(part.Code), errNotAsked))
			}
			if positions[i].Offset, err = advance(positions[i].Offset, part.Records); err != nil {
				return last, fmt.Errorf("fetch partition %d: %w", part.Partition, err)
			}
			if len(part.Records) > 0 {
				last = time.Now()
			}
		}
	}
	return last, nil
}

// advance returns the offset after the whole batches that were fetched from an offset. It fails if they leave a record out.
func advance(offset int64, batches []byte) (int64, error) {
	for {
		h, _, size, err := ParseBatch(batches)
		if err != nil || size == 0 {
			return offset, err
		}
		if h.BaseOffset != offset || h.Count != h.LastDelta+1 {
			return offset, fmt.Errorf("offset %d is due, but a batch has %d records of the offsets %d to %d",
				offset, h.Count, h.BaseOffset, h.BaseOffset+int64(h.LastDelta))
		}
		offset += int64(h.Count)
		batches = batches[size:]
	}
}
