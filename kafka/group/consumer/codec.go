package consumer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/group/reconcile"
)

// The kinds of change. They are stored in the Raft log and must never be renumbered. A change is encoded as its kind, its
// version and its fields. Integers are varints, strings and lists are length-prefixed, and partition lists are in ascending
// order.
const (
	kindGroupEpoch byte = iota + 1
	kindPutMember
	kindDeleteMember
	kindTargetEpoch
	kindTargetAssignment
	kindCurrentAssignment
	kindPutRegex
	kindDeleteRegex
	kindDeleteGroup
)

// changeVersion is the version of every change so far.
const changeVersion = 1

var errMalformed = errors.New("malformed data")

// Append implements Change.
func (c GroupEpoch) Append(dst []byte) []byte {
	dst = append(dst, kindGroupEpoch, changeVersion)
	dst = binary.AppendVarint(dst, int64(c.Epoch))
	return binary.BigEndian.AppendUint64(dst, c.MetadataHash)
}

// Append implements Change.
func (c PutMember) Append(dst []byte) []byte {
	dst = append(dst, kindPutMember, changeVersion)
	for _, s := range []string{c.MemberID, c.InstanceID, c.RackID, c.ClientID, c.ClientHost, c.Regex, c.Assignor} {
		dst = fields.AppendText(dst, s)
	}
	dst = binary.AppendVarint(dst, c.RebalanceTimeout.Milliseconds())
	dst = appendStrings(dst, c.Topics)
	if c.Classic == nil {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	dst = binary.AppendVarint(dst, c.Classic.SessionTimeout.Milliseconds())
	dst = binary.AppendUvarint(dst, uint64(len(c.Classic.Protocols)))
	for _, p := range c.Classic.Protocols {
		dst = fields.AppendText(dst, p.Name)
		dst = fields.AppendText(dst, string(p.Metadata))
	}
	return dst
}

// Append implements Change.
func (c DeleteMember) Append(dst []byte) []byte {
	return fields.AppendText(append(dst, kindDeleteMember, changeVersion), c.MemberID)
}

// Append implements Change.
func (c TargetEpoch) Append(dst []byte) []byte {
	dst = append(dst, kindTargetEpoch, changeVersion)
	dst = binary.AppendVarint(dst, int64(c.Epoch))
	return binary.AppendVarint(dst, c.TimeMillis)
}

// Append implements Change.
func (c TargetAssignment) Append(dst []byte) []byte {
	dst = fields.AppendText(append(dst, kindTargetAssignment, changeVersion), c.MemberID)
	return Assignments().AppendLists(dst, c.Partitions)
}

// Append implements Change.
func (c CurrentAssignment) Append(dst []byte) []byte {
	dst = fields.AppendText(append(dst, kindCurrentAssignment, changeVersion), c.MemberID)
	return Assignments().AppendProgress(dst, &c.Progress)
}

// Append implements Change.
func (c PutRegex) Append(dst []byte) []byte {
	return appendStrings(fields.AppendText(append(dst, kindPutRegex, changeVersion), c.Regex), c.Topics)
}

// Append implements Change.
func (c DeleteRegex) Append(dst []byte) []byte {
	return fields.AppendText(append(dst, kindDeleteRegex, changeVersion), c.Regex)
}

// Append implements Change.
func (c DeleteGroup) Append(dst []byte) []byte { return append(dst, kindDeleteGroup, changeVersion) }

// ParseChange decodes the change at the start of src and returns its length in bytes. The change does not alias src.
func ParseChange(src []byte) (Change, int, error) {
	r := &reader{fields.New(src)}
	kind, version := r.Byte(), r.Byte()
	if r.Err() == nil && version != changeVersion {
		return nil, 0, fmt.Errorf("change of kind %d has version %d, but this build supports only %d", kind, version, changeVersion)
	}
	c := r.change(kind)
	if r.Err() != nil {
		return nil, 0, fmt.Errorf("parse change of kind %d: %w", kind, r.Err())
	}
	return c, len(src) - len(r.Rest()), nil
}

func (r *reader) change(kind byte) Change {
	switch kind {
	case kindGroupEpoch:
		return GroupEpoch{Epoch: r.Int32(), MetadataHash: r.Uint64()}
	case kindPutMember:
		return r.putMember()
	case kindDeleteMember:
		return DeleteMember{MemberID: r.Text()}
	case kindTargetEpoch:
		return TargetEpoch{Epoch: r.Int32(), TimeMillis: r.Varint()}
	case kindTargetAssignment:
		return TargetAssignment{MemberID: r.Text(), Partitions: Assignments().ReadLists(&r.Reader)}
	case kindCurrentAssignment:
		return CurrentAssignment{MemberID: r.Text(), Progress: Assignments().ReadProgress(&r.Reader)}
	case kindPutRegex:
		return PutRegex{Regex: r.Text(), Topics: r.strings()}
	case kindDeleteRegex:
		return DeleteRegex{Regex: r.Text()}
	case kindDeleteGroup:
		return DeleteGroup{}
	}
	r.Fail(fmt.Errorf("unknown kind: %w", errMalformed))
	return nil
}

func (r *reader) putMember() Change {
	c := PutMember{Subscription{MemberID: r.Text(), InstanceID: r.Text(), RackID: r.Text(), ClientID: r.Text(),
		ClientHost: r.Text(), Regex: r.Text(), Assignor: r.Text(), RebalanceTimeout: r.millis(), Topics: r.strings()}}
	switch r.Byte() {
	case 0:
	case 1:
		c.Classic = &ClassicMember{SessionTimeout: r.millis(), Protocols: make([]Protocol, r.Count(2))}
		for i := range c.Classic.Protocols {
			c.Classic.Protocols[i] = Protocol{Name: r.Text(), Metadata: []byte(r.Text())}
		}
		if len(c.Classic.Protocols) == 0 {
			r.Fail(fmt.Errorf("classic member without a protocol: %w", errMalformed))
		}
	default:
		r.Fail(errMalformed)
	}
	return c
}

func appendStrings(dst []byte, list []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = fields.AppendText(dst, s)
	}
	return dst
}

// Assignments returns the codec for partitions keyed by topic ID.
func Assignments() reconcile.Codec[model.TopicID] {
	return reconcile.Codec[model.TopicID]{
		Compare:     func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) },
		AppendKey:   func(dst []byte, id model.TopicID) []byte { return append(dst, id[:]...) },
		ReadKey:     func(r *fields.Reader) model.TopicID { return r.ID() },
		KeyBytesMin: len(model.TopicID{}),
	}
}

// reader decodes the encodings of the Append methods above.
type reader struct{ fields.Reader }

func (r *reader) millis() time.Duration { return time.Duration(r.Int32()) * time.Millisecond }

func (r *reader) strings() []string {
	list := make([]string, r.Count(1))
	for i := range list {
		list[i] = r.Text()
	}
	return list
}
