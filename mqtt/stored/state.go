package stored

import (
	"encoding/binary"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

// State is the body of a stored session: its subscriptions, its read positions, the messages that it is owed and its
// packet identifiers. Shared groups and the retained index store their progress in the same form.
type State struct {
	SavedAt int64 // in Unix milliseconds
	// Routing is a fingerprint of how names were mapped to partitions when the state was saved, or 0 if not recorded.
	Routing int64
	// Followed means that the session is owed nothing between Positions and the offline queue's checkpoint.
	Followed      bool
	Positions     []Position // The next record to examine in each partition, sorted by CompareShards.
	Subscriptions []Subscription
	Deliveries    []Delivery // Those that were already sent come first.
	session.Progress
}

// Subscription is a stored subscription.
type Subscription struct {
	Filter string
	// Since has the offsets at which the subscription begins, for the partitions in which its session was still behind.
	Since []Position
	// RetainedFrom is the name at which the retained messages continue if OwedRetained is set. Empty means from the start.
	RetainedFrom string
	ID           uint32 // The subscription identifier of MQTT 5, or 0.
	Options      packet.Options
	OwedRetained bool // Some of the subscription's retained messages have not been queued yet.
}

// TopicFilter returns s.Filter.
func (s Subscription) TopicFilter() string { return s.Filter }

// Queues reports whether the subscription is owed the messages that are published while its client is offline.
func (s Subscription) Queues() bool {
	return s.Options.QoS() > 0 && !strings.HasPrefix(s.Filter, packet.SharePrefix)
}

// Delivery refers to a message that a subscriber is owed.
type Delivery struct {
	Shard  model.ShardID
	ID     uint16 // The packet identifier, or 0 if the message was never sent.
	QoS    byte
	Flags  byte
	Offset int64 // -1 if the record was lost to a truncation
}

// The flags of a delivery. Their values are part of the stored format.
const (
	FlagRetain    = 1 << iota // The PUBLISH has the RETAIN flag.
	FlagViaKafka              // The message is delivered under its $kafka/ name.
	FlagReleased              // PUBREC has arrived, so only PUBREL remains to be sent.
	FlagCollected             // The offline queue added the delivery.
)

// Position returns the position of the delivery's record.
func (d Delivery) Position() Position { return At(d.Shard, d.Offset) }

// NeedsRecord reports whether the delivery's record still has to be read in order to complete the delivery.
func (d Delivery) NeedsRecord() bool { return d.Offset >= 0 && d.Flags&FlagReleased == 0 }

// Truncate marks the deliveries whose records were lost when a partition was truncated to end.
func Truncate(deliveries []Delivery, id model.ShardID, end int64) {
	for i, d := range deliveries {
		if d.Shard == id && d.Offset >= end {
			deliveries[i].Offset = -1
		}
	}
}

// Queues reports whether the session is owed messages now, or can be owed some while it is offline.
func (s *State) Queues() bool {
	return len(s.Deliveries) > 0 || slices.ContainsFunc(s.Subscriptions, Subscription.Queues)
}

// A mark is a field of a State that is stored as a position without a topic, because earlier releases ignore such
// positions. The partition number says which field it is.
const (
	markRouting = iota
	markFollowed
)

func (s *State) marks() (list []Position) {
	if s.Routing != 0 {
		list = append(list, Position{Shard: model.ShardID{Partition: markRouting}, Offset: s.Routing})
	}
	if s.Followed {
		list = append(list, Position{Shard: model.ShardID{Partition: markFollowed}})
	}
	return list
}

func (s *State) takeMarks() {
	for ; len(s.Positions) > 0 && s.Positions[0].Shard.Topic.IsZero(); s.Positions = s.Positions[1:] {
		switch mark := s.Positions[0]; mark.Shard.Partition {
		case markRouting:
			s.Routing = mark.Offset
		case markFollowed:
			s.Followed = true
		}
	}
}

// Encode returns the stored form of the state.
func (s *State) Encode() []byte {
	var topic model.TopicID
	b := appendVarints(make([]byte, 0, 128), s.SavedAt, int64(s.LastID), int64(s.Serial))
	b = appendPositions(b, append(s.marks(), s.Positions...), &topic)
	b = appendCount(b, len(s.Subscriptions))
	for _, sub := range s.Subscriptions {
		b = append(fields.AppendText(b, sub.Filter), byte(sub.Options))
		b = sub.appendOwed(appendVarints(b, int64(sub.ID)))
		b = appendPositions(b, sub.Since, &topic)
	}
	b = appendCount(b, len(s.Deliveries))
	for _, d := range s.Deliveries {
		b = d.Position().Append(b, &topic)
		b = append(appendVarints(b, int64(d.ID)), d.QoS, d.Flags)
	}
	b = appendCount(b, len(s.Received))
	for id, r := range s.Received {
		b = appendVarints(b, r.Partition<<16|int64(id), int64(r.Serial), r.Since)
		b = binary.BigEndian.AppendUint64(b, r.Hash)
	}
	return b
}

// ParseState reads a state that Encode wrote. For empty input, and together with an error, it returns an empty state.
func ParseState(b []byte) (*State, error) {
	if len(b) == 0 {
		return &State{}, nil
	}
	var topic model.TopicID
	r := fields.New(b)
	s := &State{SavedAt: r.Varint()}
	s.LastID, s.Serial = uint16(r.Varint()), uint64(r.Varint())
	s.Positions = parsePositions(nil, &r, &topic)
	s.takeMarks()
	for range r.Count(6) {
		sub := Subscription{Filter: r.Text(), Options: packet.Options(r.Byte()), ID: uint32(r.Varint())}
		from, owed := parseOwed(&r)
		sub.RetainedFrom, sub.OwedRetained = string(from), owed
		sub.Since = parsePositions(nil, &r, &topic)
		s.Subscriptions = append(s.Subscriptions, sub)
	}
	for range r.Count(7) {
		p := ParsePosition(&r, &topic)
		d := Delivery{Shard: p.Shard, Offset: p.Offset, ID: uint16(r.Varint()), QoS: r.Byte(), Flags: r.Byte()}
		s.Deliveries = append(s.Deliveries, d)
	}
	for range r.Count(11) {
		if s.Received == nil {
			s.Received = map[uint16]session.Receipt{}
		}
		id := r.Varint()
		s.Received[uint16(id)] = session.Receipt{Partition: id >> 16, Serial: uint64(r.Varint()), Since: r.Varint(), Hash: r.Uint64()}
	}
	if err := r.End(); err != nil {
		return &State{}, err
	}
	return s, nil
}

// These values say which retained messages a stored subscription is still owed.
const (
	owedNone = iota
	owedAll
	owedRest // The name at which to continue follows.
)

func (s Subscription) appendOwed(dst []byte) []byte {
	switch {
	case !s.OwedRetained:
		return append(dst, owedNone)
	case s.RetainedFrom == "":
		return append(dst, owedAll)
	}
	return fields.AppendText(append(dst, owedRest), s.RetainedFrom)
}

func parseOwed(r *fields.Reader) (from []byte, owed bool) {
	kind := r.Byte()
	if kind == owedRest {
		from = r.Take(r.Count(1))
	}
	return from, kind != owedNone
}
