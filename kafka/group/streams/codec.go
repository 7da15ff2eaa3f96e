package streams

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/fields"
	"millrace/kafka/group/reconcile"
)

// The kinds of change. They are stored in the Raft log and must never be renumbered. A change is encoded as its kind, its
// version and its fields. Integers are varints, and strings and lists are length-prefixed.
const (
	kindGroupEpoch byte = iota + 1
	kindPutMember
	kindDeleteMember
	kindTargetEpoch
	kindTargetAssignment
	kindCurrentAssignment
	kindPutTopology
	kindShutdown
	kindDeleteGroup
)

const changeVersion = 1

var errMalformed = errors.New("malformed data")

// Append implements Change.
func (c GroupEpoch) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.AppendVarint(append(dst, kindGroupEpoch, changeVersion), int64(c.Epoch)), c.LayoutHash)
}

// Append implements Change.
func (c PutMember) Append(dst []byte) []byte {
	dst = append(dst, kindPutMember, changeVersion)
	for _, s := range []string{c.MemberID, c.InstanceID, c.RackID, c.ClientID, c.ClientHost, c.ProcessID} {
		dst = fields.AppendText(dst, s)
	}
	dst = binary.AppendVarint(dst, c.RebalanceTimeout.Milliseconds())
	dst = binary.AppendVarint(fields.AppendText(dst, c.Endpoint.Host), int64(c.Endpoint.Port))
	return appendList(dst, c.Tags, func(dst []byte, t Tag) []byte { return fields.AppendText(fields.AppendText(dst, t.Key), t.Value) })
}

// Append implements Change.
func (c DeleteMember) Append(dst []byte) []byte {
	return fields.AppendText(append(dst, kindDeleteMember, changeVersion), c.MemberID)
}

// Append implements Change.
func (c TargetEpoch) Append(dst []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(append(dst, kindTargetEpoch, changeVersion), int64(c.Epoch)), c.TimeMillis)
}

// Append implements Change.
func (c TargetAssignment) Append(dst []byte) []byte {
	return assignments().AppendLists(fields.AppendText(append(dst, kindTargetAssignment, changeVersion), c.MemberID), c.Tasks)
}

// Append implements Change.
func (c CurrentAssignment) Append(dst []byte) []byte {
	return assignments().AppendProgress(fields.AppendText(append(dst, kindCurrentAssignment, changeVersion), c.MemberID), &c.Progress)
}

// Append implements Change.
func (c PutTopology) Append(dst []byte) []byte {
	return c.append(append(dst, kindPutTopology, changeVersion))
}

// Append implements Change.
func (c Shutdown) Append(dst []byte) []byte {
	return fields.AppendText(append(dst, kindShutdown, changeVersion), c.MemberID)
}

// Append implements Change.
func (c DeleteGroup) Append(dst []byte) []byte { return append(dst, kindDeleteGroup, changeVersion) }

func (t *Topology) append(dst []byte) []byte {
	return appendList(binary.AppendVarint(dst, int64(t.Epoch)), t.Subtopologies, func(dst []byte, s Subtopology) []byte {
		dst = appendNames(fields.AppendText(dst, s.ID), s.Sources)
		dst = appendNames(appendList(dst, s.Repartitions, appendTopic), s.Sinks)
		return appendList(appendList(dst, s.Changelogs, appendTopic), s.Copartitions, appendNames)
	})
}

func appendTopic(dst []byte, t kmsg.TopicInfo) []byte {
	dst = binary.AppendVarint(fields.AppendText(dst, t.Topic), int64(t.NumPartitions))
	return appendList(binary.AppendVarint(dst, int64(t.ReplicationFactor)), t.Configs, func(dst []byte, c kmsg.TopicInfoConfig) []byte {
		return fields.AppendText(fields.AppendText(dst, c.Key), c.Value)
	})
}

func appendNames(dst []byte, names []string) []byte { return appendList(dst, names, fields.AppendText) }

func appendList[T any](dst []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, v := range list {
		dst = appendOne(dst, v)
	}
	return dst
}

func assignments() reconcile.Codec[Key] {
	return reconcile.Codec[Key]{
		Compare:   compareKeys,
		AppendKey: func(dst []byte, k Key) []byte { return append(fields.AppendText(dst, k.Subtopology), byte(k.Role)) },
		ReadKey: func(r *fields.Reader) Key {
			k := Key{r.Text(), Role(r.Byte())}
			if k.Role > Standby {
				r.Fail(fmt.Errorf("unknown role: %w", errMalformed))
			}
			return k
		},
		KeyBytesMin: 2,
	}
}

// ParseChange decodes the change at the start of src and returns its length in bytes. The change does not alias src.
func ParseChange(src []byte) (Change, int, error) {
	r := &reader{fields.New(src)}
	kind, version := r.Byte(), r.Byte()
	if r.Err() == nil && version != changeVersion {
		return nil, 0, fmt.Errorf("streams change of kind %d has version %d, but this build supports only %d", kind, version, changeVersion)
	}
	c := r.change(kind)
	if r.Err() != nil {
		return nil, 0, fmt.Errorf("parse streams change of kind %d: %w", kind, r.Err())
	}
	return c, len(src) - len(r.Rest()), nil
}

// reader decodes the encodings of the Append methods above.
type reader struct{ fields.Reader }

func (r *reader) change(kind byte) Change {
	switch kind {
	case kindGroupEpoch:
		return GroupEpoch{r.Int32(), r.Uint64()}
	case kindPutMember:
		return PutMember{Metadata{
			MemberID: r.Text(), InstanceID: r.Text(), RackID: r.Text(),
			ClientID: r.Text(), ClientHost: r.Text(), ProcessID: r.Text(),
			RebalanceTimeout: time.Duration(r.Int32()) * time.Millisecond,
			Endpoint:         Endpoint{r.Text(), uint16(r.Int32())},
			Tags:             readList(r, func() Tag { return Tag{r.Text(), r.Text()} }),
		}}
	case kindDeleteMember:
		return DeleteMember{r.Text()}
	case kindTargetEpoch:
		return TargetEpoch{r.Int32(), r.Varint()}
	case kindTargetAssignment:
		return TargetAssignment{r.Text(), assignments().ReadLists(&r.Reader)}
	case kindCurrentAssignment:
		return CurrentAssignment{r.Text(), assignments().ReadProgress(&r.Reader)}
	case kindPutTopology:
		return PutTopology{r.topology()}
	case kindShutdown:
		return Shutdown{r.Text()}
	case kindDeleteGroup:
		return DeleteGroup{}
	}
	r.Fail(fmt.Errorf("unknown kind: %w", errMalformed))
	return nil
}

func (r *reader) topology() *Topology {
	return &Topology{Epoch: r.Int32(), Subtopologies: readList(r, func() Subtopology {
		return Subtopology{ID: r.Text(), Sources: r.names(), Repartitions: readList(r, r.topic), Sinks: r.names(),
			Changelogs: readList(r, r.topic), Copartitions: readList(r, r.names)}
	})}
}

func (r *reader) topic() kmsg.TopicInfo {
	return kmsg.TopicInfo{Topic: r.Text(), NumPartitions: r.Int32(), ReplicationFactor: int16(r.Int32()),
		Configs: readList(r, func() kmsg.TopicInfoConfig { return kmsg.TopicInfoConfig{Key: r.Text(), Value: r.Text()} })}
}

func (r *reader) names() []string { return readList(r, r.Text) }

func readList[T any](r *reader, readOne func() T) (list []T) {
	for n := r.Count(1); n > 0 && r.Err() == nil; n-- {
		list = append(list, readOne())
	}
	return list
}
