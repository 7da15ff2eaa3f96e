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

// Append encodes the change; see docs/reference/format.md.
func (c *Change) Append(dst []byte) []byte {
	dst = fields.AppendBool(fields.AppendText(dst, c.ID), c.Delete)
	if c.Delete {
		return dst
	}
	dst = append(dst, byte(c.Phase))
	for _, flag := range [...]bool{c.Forced, c.Committed, c.Raises} {
		dst = fields.AppendBool(dst, flag)
	}
	for _, p := range [...]Producer{c.Producer, c.Previous, c.Marker} {
		dst = binary.AppendVarint(binary.AppendVarint(dst, p.ID), int64(p.Epoch))
	}
	for _, n := range [...]int64{int64(c.Timeout), c.Started, c.Updated} {
		dst = binary.AppendVarint(dst, n)
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Partitions)))
	for _, p := range c.Partitions {
		dst = binary.AppendVarint(append(dst, p.Topic[:]...), int64(p.Partition))
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Groups)))
	for _, group := range c.Groups {
		dst = fields.AppendText(dst, group)
	}
	return dst
}

// ParseChange decodes what Append wrote. Errors are recorded in r.
func ParseChange(r *fields.Reader) *Change {
	c := &Change{Record: Record{ID: r.Text()}, Delete: r.Bool()}
	if c.Delete {
		return c
	}
	c.Phase, c.Forced, c.Committed, c.Raises = Phase(r.Byte()), r.Bool(), r.Bool(), r.Bool()
	if c.Phase >= phaseCount {
		r.Fail(fmt.Errorf("unknown transaction phase %d", c.Phase))
	}
	for _, p := range [...]*Producer{&c.Producer, &c.Previous, &c.Marker} {
		*p = Producer{r.Varint(), int16(r.Int32())}
	}
	c.Timeout, c.Started, c.Updated = r.Int32(), r.Varint(), r.Varint()
	for range r.Count(len(model.TopicID{}) + 1) {
		c.Partitions = append(c.Partitions, model.ShardID{Topic: r.ID(), Partition: r.Int32()})
	}
	for range r.Count(1) {
		c.Groups = append(c.Groups, r.Text())
	}
	return c
}
