package fanout

import (
	"strings"

	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/rights"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// Subscription is a topic filter of a Reader.
type Subscription struct {
	Filter  string
	Share   *Membership // nil unless the subscription is shared
	ID      uint32      // The subscription identifier of MQTT 5, or 0.
	Options packet.Options

	reader *Reader
	since  []stored.Position // Where the subscription begins, in the feeds in which its reader was behind when it was added.
	owed   *Owed             // nil unless some of its retained messages have not been queued yet
}

// Membership is a connection's side of a shared subscription. The group keeps track of the subscription's messages, so
// they are not part of the stored session.
type Membership struct {
	Settled  []stored.Position // The finished deliveries that have not been reported to the group yet.
	Missed   []stored.Position // Those of Settled whose records retention had deleted.
	Granted  rights.Grant
	Settling bool // A report to the group is in flight.
	Left     bool // The subscription has been removed, or its connection released.
}

// NewSubscription returns a subscription that belongs to no reader yet.
func NewSubscription(text string, options packet.Options, id uint32) *Subscription {
	s := &Subscription{Filter: text, Options: options, ID: id}
	if strings.HasPrefix(text, packet.SharePrefix) {
		// The QoS is capped at 1, because a message goes to another member if its receiver disappears, which QoS 2 forbids.
		s.Share, s.Options = new(Membership), options&^3|packet.Options(min(options.QoS(), 1))
	}
	return s
}

// TopicFilter returns s.Filter.
func (s *Subscription) TopicFilter() string { return s.Filter }

// Sink returns the sink of the subscription's reader.
func (s *Subscription) Sink() Sink { return s.reader.sink }

// IsPlain reports whether the subscription is neither shared nor under $kafka/, so that its reader follows the open topics.
func (s *Subscription) IsPlain() bool {
	return s.Share == nil && !strings.HasPrefix(s.Filter, mapping.KafkaPrefix)
}

// OwesRetained reports whether some of the subscription's retained messages have not been queued yet.
func (s *Subscription) OwesRetained() bool { return s.owed != nil }

// queues reports whether the subscription is owed the messages that are published while its client is offline.
func (s *Subscription) queues() bool { return s.Share == nil && s.Options.QoS() > 0 }

// Wants reports whether the subscription gets a message that matches its filter. It does not if No Local excludes the
// message, or if the message is older than the subscription.
func (s *Subscription) Wants(m *topics.Message) bool {
	if s.Options&packet.NoLocal != 0 && m.Publisher == s.reader.Number {
		return false
	}
	// With a single topic, a partition's number is its index. Searching would add a tenth to the cost of a delivery.
	if i := int(m.Feed.ID.Partition); i < len(s.since) && s.since[i].Shard == m.Feed.ID {
		return m.Offset >= s.since[i].Offset
	}
	if len(s.since) == 0 {
		return true
	}
	since, _ := stored.Search(s.since, m.Feed.ID)
	return m.Offset >= since.Offset
}
