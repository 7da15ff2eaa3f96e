package share

import (
	"encoding/binary"
	"fmt"

	"millrace/internal/fields"
	"millrace/kafka/group/consumer"
)

// The kinds of change. They are stored in the Raft log and must never be renumbered.
const (
	kindGroupEpoch byte = iota + 1
	kindPutMember
	kindMemberEpoch
	kindAssign
	kindDeleteMember
	kindDeleteGroup
)

const changeVersion = 1

// Append implements Change.
func (c GroupEpoch) Append(dst []byte) []byte {
	dst = binary.AppendVarint(append(dst, kindGroupEpoch, changeVersion), int64(c.Epoch))
	return binary.BigEndian.AppendUint64(dst, c.TopicsHash)
}

// Append implements Change.
func (c PutMember) Append(dst []byte) []byte {
	dst = append(dst, kindPutMember, changeVersion)
	for _, s := range []string{c.MemberID, c.RackID, c.ClientID, c.ClientHost} {
		dst = fields.AppendText(dst, s)
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Topics)))
	for _, name := range c.Topics {
		dst = fields.AppendText(dst, name)
	}
	return dst
}

// Append implements Change.
func (c MemberEpoch) Append(dst []byte) []byte {
	dst = fields.AppendText(append(dst, kindMemberEpoch, changeVersion), c.MemberID)
	return binary.AppendVarint(binary.AppendVarint(dst, int64(c.Epoch)), int64(c.Previous))
}

// Append implements Change.
func (c Assign) Append(dst []byte) []byte {
	return consumer.Assignments().AppendLists(fields.AppendText(append(dst, kindAssign, changeVersion), c.MemberID), c.Partitions)
}

// Append implements Change.
func (c DeleteMember) Append(dst []byte) []byte {
	return fields.AppendText(append(dst, kindDeleteMember, changeVersion), c.MemberID)
}

// Append implements Change.
func (DeleteGroup) Append(dst []byte) []byte { return append(dst, kindDeleteGroup, changeVersion) }

// ParseChange decodes the change at the start of src and returns its length in bytes. The change does not alias src.
func ParseChange(src []byte) (c Change, n int, err error) {
	r := fields.New(src)
	kind, version := r.Byte(), r.Byte()
	if version != changeVersion {
		r.Fail(fmt.Errorf("version is %d, but this build supports only %d", version, changeVersion))
	}
	switch kind {
	case kindGroupEpoch:
		c = GroupEpoch{r.Int32(), r.Uint64()}
	case kindPutMember:
		m := Subscription{MemberID: r.Text(), RackID: r.Text(), ClientID: r.Text(), ClientHost: r.Text()}
		for range r.Count(1) {
			m.Topics = append(m.Topics, r.Text())
		}
		c = PutMember{m}
	case kindMemberEpoch:
		c = MemberEpoch{r.Text(), r.Int32(), r.Int32()}
	case kindAssign:
		c = Assign{r.Text(), consumer.Assignments().ReadLists(&r)}
	case kindDeleteMember:
		c = DeleteMember{r.Text()}
	case kindDeleteGroup:
		c = DeleteGroup{}
	default:
		r.Fail(fmt.Errorf("unknown kind %d", kind))
	}
	if r.Err() != nil {
		return nil, 0, fmt.Errorf("parse change of a share group: %w", r.Err())
	}
	return c, len(src) - len(r.Rest()), nil
}
