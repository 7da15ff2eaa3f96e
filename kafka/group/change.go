package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/kafka/txn"
)

// A command is a version byte followed by a list of changes that are applied together. The kinds of change are stored in the
// Raft log and must never be renumbered.
const (
	commandVersion byte = 1

	kindPutClassic byte = iota
	kindDeleteGroup
	kindPutOffset
	kindDeleteOffset
	kindDeleteTopic
	kindPutGeneration
	kindConsumer
	kindTransaction
	kindStageOffset
	kindShare
	kindPutShare
	kindDeleteShares // Deletes a share group's entries for one topic.
	kindStreams
	kindShareCheckpoint
	kindReplaceMember
	changeKinds
)

// ErrMalformed is returned for bytes that are not a valid command or snapshot.
var ErrMalformed = errors.New("malformed group state")

// Change is one change of durable state. Only the fields of its kind are set.
type Change struct {
	kind  byte
	Group string
	// Classic is the new state of a classic group. With kindConsumer it is set only if the group is downgraded to classic.
	Classic    *Classic
	Generation int32         // The newest generation that has started.
	steps      []step        // The steps of one operation on a managed group.
	Topic      model.TopicID // The topic of an offset, or the deleted topic.
	TopicName  string
	Partition  int32
	Offset     Offset
	Share      SharePartition

	Member   *ClassicMember // A static member that has restarted.
	Position int32          // Its index in Classic.Members.

	TransactionalID string // The transaction that stages an offset.
	Transaction     *txn.Change
}

// Offset is a committed offset.
type Offset struct {
	Offset      int64
	LeaderEpoch int32 // -1 if unknown.
	Metadata    string
	Committed   int64 // Unix milliseconds
	Expires     int64 // Unix milliseconds; if negative, the broker's retention applies.
}

// Classic is the durable state of a classic group: the last generation whose assignment was made.
type Classic struct {
	ProtocolType string // Empty if no member has ever joined.
	Protocol     string
	Generation   int32
	Leader       string
	Changed      int64 // Unix milliseconds of the last change of state
	Members      []ClassicMember
}

// ClassicMember is the durable state of a member of a classic group.
type ClassicMember struct {
	ID, InstanceID, ClientID, Host string // InstanceID is empty unless the member is static.
	RebalanceTimeout               int32  // milliseconds
	SessionTimeout                 int32
	Metadata, Assignment           []byte
}

// size estimates the encoded size of the change in bytes.
func (c *Change) size() int {
	n := 64 + len(c.Group) + len(c.TopicName) + len(c.Offset.Metadata) + len(c.TransactionalID)
	if c.kind == kindTransaction {
		n += c.Transaction.Size()
	}
	if c.steps != nil {
		n += len(appendSteps(nil, c.steps))
	}
	if c.Classic != nil {
		for i := range c.Classic.Members {
			n += c.Classic.Members[i].bytes()
		}
	}
	if c.Member != nil {
		n += c.Member.bytes()
	}
	return n
}

// AppendCommand appends the encoded changes to dst.
func AppendCommand(dst []byte, changes []Change) []byte {
	dst = append(dst, commandVersion)
	dst = binary.AppendUvarint(dst, uint64(len(changes)))
	for i := range changes {
		dst = appendChange(dst, &changes[i])
	}
	return dst
}

func appendChange(dst []byte, c *Change) []byte {
	dst = append(dst, c.kind)
	if c.kind == kindDeleteTopic {
		return append(dst, c.Topic[:]...)
	}
	if c.kind == kindTransaction {
		return c.Transaction.Append(dst)
	}
	dst = fields.AppendText(dst, c.Group)
	switch c.kind {
	case kindPutClassic:
		dst = appendClassic(dst, c.Classic)
	case kindReplaceMember:
		dst = appendMember(binary.AppendVarint(dst, int64(c.Position)), c.Member)
	case kindPutGeneration:
		dst = binary.AppendVarint(dst, int64(c.Generation))
	case kindConsumer:
		dst = appendSteps(dst, c.steps)
		if c.Classic == nil {
			return append(dst, 0)
		}
		dst = appendClassic(append(dst, 1), c.Classic)
		dst = binary.AppendVarint(dst, int64(c.Generation))
	case kindStageOffset:
		dst = fields.AppendText(dst, c.TransactionalID)
		fallthrough
	case kindPutOffset:
		dst = append(dst, c.Topic[:]...)
		dst = fields.AppendText(dst, c.TopicName)
		dst = binary.AppendVarint(dst, int64(c.Partition))
		dst = appendOffset(dst, &c.Offset)
	case kindDeleteOffset:
		dst = append(dst, c.Topic[:]...)
		dst = binary.AppendVarint(dst, int64(c.Partition))
	case kindPutShare:
		dst = appendShare(dst, ShareEntry{c.Topic, c.Partition, c.Share})
	case kindShareCheckpoint:
		dst = binary.AppendVarint(append(dst, c.Topic[:]...), int64(c.Partition))
		dst = binary.AppendVarint(binary.AppendVarint(dst, c.Share.StateEpoch), c.Share.Start)
	case kindDeleteShares:
		dst = append(dst, c.Topic[:]...)
	case kindDeleteGroup:
	default:
		dst = appendSteps(dst, c.steps)
	}
	return dst
}

// parseCommand decodes a command into the memory of changes, which may be nil. The result does not alias src.
func parseCommand(changes []Change, src []byte) ([]Change, error) {
	r := reader{fields.New(src)}
	if v := r.Byte(); r.Err() == nil && v != commandVersion {
		return nil, fmt.Errorf("group command has version %d, but this build supports only %d: it was written by a newer one",
			v, commandVersion)
	}
	n := r.Count(2)
	changes = slices.Grow(changes[:0], min(n, takeMax))
	for range n {
		changes = append(changes, r.change())
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("group command: %w: %w", ErrMalformed, err)
	}
	return changes, nil
}

// refusal says why the store refused a group's changes. The result of a command is a sequence of refusals.
type refusal struct{ group, reason string }

func (r refusal) append(dst []byte) []byte {
	return fields.AppendText(fields.AppendText(dst, r.group), r.reason)
}

func parseRefusals(result []byte) (list []refusal) {
	r := fields.New(result)
	for r.Err() == nil && len(r.Rest()) > 0 {
		list = append(list, refusal{group: r.Text(), reason: r.Text()})
	}
	return list
}

// appendSteps appends the steps of one operation on a managed group, preceded by their count.
func appendSteps(dst []byte, changes []step) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(changes)))
	for _, c := range changes {
		dst = c.Append(dst)
	}
	return dst
}

func appendClassic(dst []byte, c *Classic) []byte {
	dst = fields.AppendText(dst, c.ProtocolType)
	dst = fields.AppendText(dst, c.Protocol)
	dst = binary.AppendVarint(dst, int64(c.Generation))
	dst = fields.AppendText(dst, c.Leader)
	dst = binary.AppendVarint(dst, c.Changed)
	dst = binary.AppendUvarint(dst, uint64(len(c.Members)))
	for i := range c.Members {
		dst = appendMember(dst, &c.Members[i])
	}
	return dst
}

func appendMember(dst []byte, m *ClassicMember) []byte {
	dst = fields.AppendText(dst, m.ID)
	dst = fields.AppendText(dst, m.InstanceID)
	dst = fields.AppendText(dst, m.ClientID)
	dst = fields.AppendText(dst, m.Host)
	dst = binary.AppendVarint(dst, int64(m.RebalanceTimeout))
	dst = binary.AppendVarint(dst, int64(m.SessionTimeout))
	dst = append(binary.AppendUvarint(dst, uint64(len(m.Metadata))), m.Metadata...)
	return append(binary.AppendUvarint(dst, uint64(len(m.Assignment))), m.Assignment...)
}

func appendOffset(dst []byte, o *Offset) []byte {
	dst = binary.AppendVarint(dst, o.Offset)
	dst = binary.AppendVarint(dst, int64(o.LeaderEpoch))
	dst = fields.AppendText(dst, o.Metadata)
	dst = binary.AppendVarint(dst, o.Committed)
	return binary.AppendVarint(dst, o.Expires)
}

// reader decodes the encodings of the append functions above.
type reader struct{ fields.Reader }

func (r *reader) change() Change {
	c := Change{kind: r.Byte()}
	if c.kind == kindDeleteTopic {
		c.Topic = r.ID()
		return c
	}
	if c.kind == kindTransaction {
		c.Transaction = txn.ParseChange(&r.Reader)
		return c
	}
	c.Group = r.Text()
	switch c.kind {
	case kindPutClassic:
		c.Classic = r.classic()
	case kindReplaceMember:
		c.Position, c.Member = r.Int32(), new(r.member())
	case kindStageOffset:
		c.TransactionalID = r.Text()
		fallthrough
	case kindPutOffset:
		c.Topic, c.TopicName, c.Partition = r.ID(), r.Text(), r.Int32()
		c.Offset = r.offset()
	case kindDeleteOffset:
		c.Topic, c.Partition = r.ID(), r.Int32()
	case kindPutShare:
		e := r.share()
		c.Topic, c.Partition, c.Share = e.Topic, e.Partition, e.SharePartition
	case kindShareCheckpoint:
		c.Topic, c.Partition, c.Share = r.ID(), r.Int32(), SharePartition{StateEpoch: r.Varint(), Start: r.Varint()}
	case kindDeleteShares:
		c.Topic = r.ID()
	case kindPutGeneration:
		c.Generation = r.Int32()
	case kindDeleteGroup:
	case kindConsumer:
		c.steps = r.steps(c.kind)
		if r.Byte() == 1 {
			c.Classic, c.Generation = r.classic(), r.Int32()
		}
	default:
		c.steps = r.steps(c.kind)
	}
	return c
}

func (r *reader) steps(change byte) []step {
	k, ok := kindOf(change)
	if !ok {
		r.Fail(fmt.Errorf("unknown change kind %d", change))
		return nil
	}
	changes := make([]step, r.Count(2))
	for i := range changes {
		c, n, err := k.parse(r.Rest())
		if err != nil {
			r.Fail(err)
			return nil
		}
		changes[i] = c
		r.Skip(n)
	}
	return changes
}

func (r *reader) classic() *Classic {
	c := &Classic{ProtocolType: r.Text(), Protocol: r.Text(), Generation: r.Int32(), Leader: r.Text(), Changed: r.Varint()}
	n := r.Count(8)
	if n > 0 {
		c.Members = make([]ClassicMember, n)
	}
	for i := range c.Members {
		c.Members[i] = r.member()
	}
	return c
}

func (r *reader) member() ClassicMember {
	data := func() []byte { return append([]byte{}, r.Take(r.Count(1))...) }
	return ClassicMember{ID: r.Text(), InstanceID: r.Text(), ClientID: r.Text(), Host: r.Text(),
		RebalanceTimeout: r.Int32(), SessionTimeout: r.Int32(), Metadata: data(), Assignment: data()}
}

func (r *reader) offset() Offset {
	return Offset{Offset: r.Varint(), LeaderEpoch: r.Int32(), Metadata: r.Text(), Committed: r.Varint(), Expires: r.Varint()}
}
