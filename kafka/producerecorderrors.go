package kafka

import (
	"errors"
	"fmt"

	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
)

// A Produce response lists the bad records of each refused batch (KIP-467), so that the producer can drop them all at
// once. The limits are per request; the first bad record of a batch is always listed, with a message.
const (
	recordErrorsMax   = 1_000_000
	recordMessagesMax = 1000 // Further records have a null message.

	recordErrorWireBytes = 7                        // Per record in the response, without the message text.
	recordErrorBytes     = recordErrorWireBytes + 4 // Per record in the response and in memory.
	recordMessageBytes   = 256                      // Approximately, per message, in memory and in the response.
)

// recordErrors are the bad records of one batch. nil means none.
type recordErrors struct {
	indexes  []int32
	messages []string // The messages of the first few indexes.
}

// listBadRecords fills s.bad if err blames a record of the open batch, and returns the error for the whole batch. It
// runs outside the shard's lock.
func (c *producer) listBadRecords(p *produceRequest, s *produceSlot, err error) error {
	var first *recordbatch.BatchError
	if !errors.As(err, &first) || first.Index < 0 {
		return err
	}
	p.work += 2 * int64(c.batch.Count) * recordWork // One pass counts the bad records, and one lists them.

	count := 0
	cause := first.Err
	for bad := range c.decoder.BadRecords {
		count++
		if cause != recordbatch.ErrTimestamp && bad.Cause() == recordbatch.ErrTimestamp {
			// As in Kafka, any bad timestamp decides the error code.
			cause = bad.Cause()
			err = bad.Refusal()
		}
	}

	listed, explained := p.admitRecordErrors(count)
	s.bad = &recordErrors{indexes: make([]int32, 0, listed), messages: make([]string, 0, explained)}
	for bad := range c.decoder.BadRecords {
		if len(s.bad.messages) < explained {
			s.bad.messages = append(s.bad.messages, bad.Refusal().Error())
		}
		s.bad.indexes = append(s.bad.indexes, bad.Index())
		if len(s.bad.indexes) == listed {
			break
		}
	}

	if count > 1 {
		return fmt.Errorf("%w (%d bad records in the batch, %d listed)", err, count, listed)
	}
	return err
}

// admitRecordErrors returns how many of count bad records may be listed and how many may have a message, and charges
// their memory to the request. It allows just one, uncharged, if memory is short or the version, below 8, has no such list.
func (p *produceRequest) admitRecordErrors(count int) (listed, explained int) {
	listed = max(min(count, recordErrorsMax-p.recordErrors), 1)
	explained = max(min(listed, recordMessagesMax-p.recordErrors), 1)
	bytes := int64(listed*recordErrorBytes + explained*recordMessageBytes)
	if p.e.version < 8 || bytes > p.e.conn.loop.server.replyRoom(p.e.Conn)/2 {
		return 1, 1
	}

	charged := p.e.Charge(bytes)
	if !charged {
		return 1, 1
	}
	p.recordErrors += listed
	return listed, explained
}

// wireBytes bounds the size of the elements that append writes.
func (r *recordErrors) wireBytes() int {
	if r == nil {
		return 0
	}
	bytes := len(r.indexes) * recordErrorWireBytes
	for _, message := range r.messages {
		bytes += len(message)
	}
	return bytes
}

// append encodes the record errors of one partition of a response. r may be nil.
func (r *recordErrors) append(b []byte, flexible bool) []byte {
	if r == nil {
		return wire.AppendArrayLength(b, 0, flexible)
	}

	b = wire.AppendArrayLength(b, len(r.indexes), flexible)
	for i, index := range r.indexes {
		b = wire.AppendInt32(b, index)
		if i < len(r.messages) {
			b = wire.AppendString(b, r.messages[i], flexible)
		} else {
			b = wire.AppendNullString(b, flexible)
		}
		b = wire.AppendNoTags(b, flexible)
	}
	return b
}
