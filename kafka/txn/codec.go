package txn

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// Size estimates the change's encoded size in bytes.
func (c *Change) Size() int {
	n := 128 + len(c.ID) + 32*len(c.Partitions)
	for _, group := range c.Groups {
		n += 32 + len(group)
	}
	return n
}

// Append encodes the change; see docs/contributing/format.md.
func (c *Change) Append(dst []byte) []byte {
	dst = fields.AppendText(dst, c.ID)
	dst = fields.AppendBool(dst, c.Delete)
	if c.Delete {
		return dst
	}

	dst = append(dst, byte(c.Phase))
	dst = fields.AppendBool(dst, c.Forced)
	dst = fields.AppendBool(dst, c.Committed)
	dst = fields.AppendBool(dst, c.Raises)

	dst = appendProducer(dst, c.Producer)
	dst = appendProducer(dst, c.Previous)
	dst = appendProducer(dst, c.Marker)

	dst = binary.AppendVarint(dst, int64(c.Timeout))
	dst = binary.AppendVarint(dst, c.Started)
	dst = binary.AppendVarint(dst, c.Updated)

	dst = binary.AppendUvarint(dst, uint64(len(c.Partitions)))
	for _, p := range c.Partitions {
		dst = append(dst, p.Topic[:]...)
		dst = binary.AppendVarint(dst, int64(p.Partition))
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Groups)))
	for _, group := range c.Groups {
		dst = fields.AppendText(dst, group)
	}
	return dst
}

// ParseChange decodes what Append wrote. Errors are recorded in r.
func ParseChange(r *fields.Reader) *Change {
	c := &Change{}
	c.ID = r.Text()
	c.Delete = r.Bool()
	if c.Delete {
		return c
	}

	c.Phase = Phase(r.Byte())
	c.Forced = r.Bool()
	c.Committed = r.Bool()
	c.Raises = r.Bool()
	if c.Phase >= phaseCount {
		r.Fail(fmt.Errorf("unknown transaction phase %d", c.Phase))
	}

	c.Producer = parseProducer(r)
	c.Previous = parseProducer(r)
	c.Marker = parseProducer(r)

	c.Timeout = r.Int32()
	c.Started = r.Varint()
	c.Updated = r.Varint()

	for range r.Count(len(model.TopicID{}) + 1) {
		var p model.ShardID
		p.Topic = r.ID()
		p.Partition = r.Int32()
		c.Partitions = append(c.Partitions, p)
	}
	for range r.Count(1) {
		c.Groups = append(c.Groups, r.Text())
	}
	return c
}

func appendProducer(dst []byte, p Producer) []byte {
	dst = binary.AppendVarint(dst, p.ID)
	return binary.AppendVarint(dst, int64(p.Epoch))
}

func parseProducer(r *fields.Reader) (p Producer) {
	p.ID = r.Varint()
	p.Epoch = int16(r.Int32())
	return p
}
