package offsetstopic

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/kafka/wire"
)

// The record types. Each key starts with its type, followed by the group ID.
const (
	typeOffsetCommit      = 1
	typeGroupMetadata     = 2
	typeConsumerGroup     = 3
	typeMember            = 5
	typeTargetEpoch       = 6
	typeTargetAssignment  = 7
	typeCurrentAssignment = 8
)

// valueVersion is the last non-flexible version of offset commit and classic group values. All monitors can read it.
const valueVersion = 3

type record struct{ key, value []byte }

// groupOf returns the group of a key.
func groupOf(key []byte) (id string, ok bool) {
	r := wire.NewReader(key, false)
	r.Int16()
	text, _ := r.NullableString()
	return string(text), r.Err() == nil
}

// clip truncates text to the maximum length of a Kafka string.
func clip(text string) string { return text[:min(len(text), math.MaxInt16)] }

func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return new(clip(text))
}

// recordsOf returns the records that a compacted log should hold for a group, with offset commits sorted by time.
func recordsOf(store *group.Store, id string) (records []record) {
	if id != clip(id) {
		return nil
	}
	classic, changes := store.Membership(id)
	if classic != nil {
		records = append(records, classicRecord(id, classic))
	}
	for _, c := range changes {
		if r, ok := consumerRecord(id, c); ok {
			records = append(records, r)
		}
	}
	offsets := store.Offsets(id)
	slices.SortStableFunc(offsets, func(a, b group.Committed) int { return cmp.Compare(a.Committed, b.Committed) })
	for _, o := range offsets {
		key := kmsg.OffsetCommitKey{Version: typeOffsetCommit, Group: id, Topic: o.Name, Partition: o.Partition}
		value := kmsg.OffsetCommitValue{Version: valueVersion, Offset: o.Offset.Offset, LeaderEpoch: o.LeaderEpoch,
			Metadata: clip(o.Metadata), CommitTimestamp: o.Committed, ExpireTimestamp: o.Expires}
		if o.Expires >= 0 {
			value.Version = 1 // the only one with that field
		}
		records = append(records, record{key.AppendTo(nil), value.AppendTo(nil)})
	}
	return records
}

func classicRecord(id string, g *group.Classic) record {
	key := kmsg.GroupMetadataKey{Version: typeGroupMetadata, Group: id}
	value := kmsg.GroupMetadataValue{Version: valueVersion, ProtocolType: clip(g.ProtocolType), Generation: g.Generation,
		Protocol: orNull(g.Protocol), Leader: orNull(g.Leader), CurrentStateTimestamp: g.Changed}
	for _, m := range g.Members {
		value.Members = append(value.Members, kmsg.GroupMetadataValueMember{MemberID: clip(m.ID), InstanceID: orNull(m.InstanceID),
			ClientID: m.ClientID, ClientHost: m.Host, RebalanceTimeoutMillis: m.RebalanceTimeout, SessionTimeoutMillis: m.SessionTimeout,
			Subscription: m.Metadata, Assignment: m.Assignment})
	}
	return record{key.AppendTo(nil), value.AppendTo(nil)}
}

// consumerRecord encodes a part of a group of the consumer protocol (KIP-848), for which kmsg has no types. Hashes,
// assignment times and epochs, and resolved regular expressions serve only a coordinator, and are left out.
func consumerRecord(id string, change consumer.Change) (r record, ok bool) {
	key := func(kind int16, member ...string) []byte {
		b := wire.AppendString(wire.AppendInt16(nil, kind), id, false)
		for _, m := range member {
			b = wire.AppendString(b, clip(m), false)
		}
		return b
	}
	value := wire.AppendInt16(nil, 0) // its version
	switch c := change.(type) {
	case consumer.GroupEpoch:
		r = record{key(typeConsumerGroup), wire.AppendInt32(value, c.Epoch)}
	case consumer.PutMember:
		return record{key(typeMember, c.MemberID), appendClassicTag(appendSubscription(value, &c.Subscription), c.Classic)}, true
	case consumer.TargetEpoch:
		r = record{key(typeTargetEpoch), wire.AppendInt32(value, c.Epoch)}
	case consumer.TargetAssignment:
		r = record{key(typeTargetAssignment, c.MemberID), appendPartitions(value, c.Partitions, slices.Clone)}
	case consumer.CurrentAssignment:
		numbers := func(epochs map[int32]int32) []int32 { return slices.Collect(maps.Keys(epochs)) }
		value = append(wire.AppendInt32(wire.AppendInt32(value, c.Epoch), c.PreviousEpoch), byte(c.State))
		value = appendPartitions(value, c.Assigned, numbers)
		r = record{key(typeCurrentAssignment, c.MemberID), appendPartitions(value, c.Pending, numbers)}
	default:
		return r, false
	}
	r.value = wire.AppendNoTags(r.value, true)
	return r, true
}

func appendSubscription(b []byte, s *consumer.Subscription) []byte {
	nullable := func(b []byte, text string) []byte {
		if text == "" {
			return wire.AppendNullString(b, true)
		}
		return wire.AppendString(b, text, true)
	}
	b = nullable(nullable(b, s.InstanceID), s.RackID)
	b = wire.AppendString(wire.AppendString(b, s.ClientID, true), s.ClientHost, true)
	b = wire.AppendArrayLength(b, len(s.Topics), true)
	for _, topic := range s.Topics {
		b = wire.AppendString(b, topic, true)
	}
	return nullable(wire.AppendInt32(nullable(b, s.Regex), int32(s.RebalanceTimeout.Milliseconds())), s.Assignor)
}

// appendClassicTag appends a member's only tagged field. It is always written, because Kafka treats a member without it as
// classic.
func appendClassicTag(b []byte, m *consumer.ClassicMember) []byte {
	field := []byte{0} // null
	if m != nil {
		field = wire.AppendArrayLength(wire.AppendInt32([]byte{1}, int32(m.SessionTimeout.Milliseconds())), len(m.Protocols), true)
		for _, p := range m.Protocols {
			field = wire.AppendNoTags(wire.AppendString(wire.AppendString(field, p.Name, true), p.Metadata, true), true)
		}
		field = wire.AppendNoTags(field, true)
	}
	const fields, tag = 1, 0
	return append(binary.AppendUvarint(append(b, fields, tag), uint64(len(field))), field...)
}

// appendPartitions appends an assignment in sorted order, so that it has the same bytes on every node. numbers must return a
// slice that may be modified.
func appendPartitions[P any](b []byte, topics map[model.TopicID]P, numbers func(P) []int32) []byte {
	b = wire.AppendArrayLength(b, len(topics), true)
	for _, id := range slices.SortedFunc(maps.Keys(topics), func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) }) {
		partitions := numbers(topics[id])
		slices.Sort(partitions)
		b = wire.AppendArrayLength(append(b, id[:]...), len(partitions), true)
		for _, p := range partitions {
			b = wire.AppendInt32(b, p)
		}
		b = wire.AppendNoTags(b, true)
	}
	return b
}
