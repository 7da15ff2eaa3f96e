package consumer

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/assignor"
)

// ProtocolType is the protocol type of classic groups of consumers.
const ProtocolType = "consumer"

// streamsProtocol is the assignor of Kafka Streams in a classic group. Its members get their tasks as user data.
const streamsProtocol = "stream"

// needsUserData reports whether a member may depend on the user data in its assignment. The sticky assignors of librdkafka and
// sarama put only a hint for their own next run there: a list of partitions and a generation, or what the member itself has sent.
func needsUserData(protocol string, member embedded, userData []byte) bool {
	if len(userData) == 0 {
		return false
	}
	if protocol != "sticky" && protocol != "cooperative-sticky" {
		return true
	}
	return !bytes.Equal(userData, member.userData) && !isStickyHint(userData)
}

func isStickyHint(userData []byte) bool {
	var hint kmsg.StickyMemberMetadata
	return hint.ReadFrom(userData) == nil && bytes.Equal(hint.AppendTo(nil), userData)
}

// embedded is the parsed metadata of a classic consumer (the embedded consumer protocol), versions 0 to 3.
type embedded struct {
	version  int16
	topics   []string
	owned    []kmsg.ConsumerMemberMetadataOwnedPartition
	rack     string
	userData []byte
}

// SubscribedTopics returns the topics in a classic member's metadata, and whether it could be parsed. Like Kafka, it ignores the
// version and the fields that later versions add.
func SubscribedTopics(metadata []byte) (topics []string, ok bool) {
	m, ok := parseAsVersion0(metadata)
	return m.Topics, ok
}

// parseAsVersion0 parses the fields that all versions of the metadata begin with.
func parseAsVersion0(src []byte) (m kmsg.ConsumerMemberMetadata, ok bool) {
	const versionBytes = 2
	if len(src) < versionBytes {
		return m, false
	}

	relabelled := bytes.Clone(src)
	clear(relabelled[:versionBytes])
	err := m.ReadFrom(relabelled)
	return m, err == nil
}

// parseMetadata parses a classic member's metadata for one protocol. Versions above 3 are read as version 3, since they may
// only add fields. Metadata that ends where version 0 does is of that version, although kafka-go declares it as version 1.
func parseMetadata(src []byte) (embedded, error) {
	var m kmsg.ConsumerMemberMetadata
	if err := m.ReadFrom(src); err != nil {
		oldest, ok := parseAsVersion0(src)
		if !ok || len(oldest.AppendTo(nil)) != len(src) {
			return embedded{}, fmt.Errorf("parse consumer metadata: %w", err)
		}
		m = oldest
	}
	if m.Version < 0 || len(m.Topics) > topicNamesMax {
		return embedded{}, fmt.Errorf("parse consumer metadata: %w", errMalformed)
	}
	e := embedded{version: min(m.Version, 3), topics: SortedNames(m.Topics), owned: m.OwnedPartitions, userData: m.UserData}
	if m.Rack != nil {
		e.rack = *m.Rack
	}
	return e, nil
}

// ownedTopics returns the partitions that the metadata reports as owned, leaving out unknown topics.
func (g *Group) ownedTopics(e embedded) reported {
	owned := reported{}
	for _, t := range e.owned {
		if topic, ok := g.opts.Topics.Topic(t.Topic); ok {
			owned[topic.ID] = append(owned[topic.ID], t.Partitions...)
		}
	}
	return owned
}

// parseAssignment parses the assignment that a classic leader gave to a member, leaving out unknown topics. Empty input is an
// empty assignment.
func parseAssignment(src []byte, topics Topics) (found map[model.TopicID][]int32, userData []byte, err error) {
	if len(src) == 0 {
		return nil, nil, nil
	}
	var a kmsg.ConsumerMemberAssignment
	if err := a.ReadFrom(src); err != nil {
		return nil, nil, fmt.Errorf("parse consumer assignment: %w", err)
	}
	if a.Version < 0 {
		return nil, nil, fmt.Errorf("parse consumer assignment: %w", errMalformed)
	}
	found = map[model.TopicID][]int32{}
	for _, t := range a.Topics {
		if topic, ok := topics.Topic(t.Topic); ok {
			for _, p := range t.Partitions {
				if p >= 0 {
					found[topic.ID] = append(found[topic.ID], p)
				}
			}
		}
	}
	return found, a.UserData, nil
}

// appendAssignment encodes partitions as the assignment of a classic member. Topics that do not exist any
// more are left out.
func appendAssignment(version int16, partitions assignor.Assignment, topics Topics) []byte {
	a := kmsg.ConsumerMemberAssignment{Version: version}
	for _, id := range SortedIDs(partitions) {
		if t, ok := topics.TopicByID(id); ok {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name, Partitions: partitions[id]})
		}
	}
	return a.AppendTo(nil)
}
