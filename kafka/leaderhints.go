package kafka

import (
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/node"
)

// The first versions whose responses name the current leader, and the tag of the partition field that holds it.
const (
	produceHintVersion = 10
	produceHintTag     = 0

	fetchHintVersion = 16
	fetchHintTag     = 1
)

// leaderHints writes the leaders of refused partitions into one response, and their addresses at its end (KIP-951). It reads
// the newest cluster state, so a request that failed because of a leader handover names the new leader. The zero value writes
// no hints.
type leaderHints struct {
	node  *node.Node
	named []int32 // The brokers that the hints so far name as leaders.
}

func (s *Server) leaderHints(e *exchange, fromVersion int16) leaderHints {
	if e.version < fromVersion || !s.node.Clustered() {
		return leaderHints{}
	}
	return leaderHints{node: s.node}
}

// wanted reports whether a partition with this code gets a hint.
func (h *leaderHints) wanted(code int16) bool {
	return h.node != nil && (code == errcode.NotLeaderOrFollower || code == errcode.FencedLeaderEpoch)
}

// leader returns a partition's leader, and adds it to those whose addresses the response includes.
func (h *leaderHints) leader(ref node.TopicRef, index int32) (leader, epoch int32, exists bool) {
	topic, err := ref.Find(h.node.Image())
	if err != nil || topic.Partition(index) == nil {
		return -1, -1, false
	}

	p := topic.Partition(index)
	leader = h.node.LeaderOf(model.ShardID{Topic: topic.ID, Partition: index}, p)
	if leader >= 0 && !slices.Contains(h.named, leader) {
		h.named = append(h.named, leader)
	}
	return leader, p.LeaderEpoch, true
}

// appendLeader writes a partition's tagged fields.
func (h *leaderHints) appendLeader(b []byte, tag byte, ref node.TopicRef, index int32) []byte {
	leader, epoch, exists := h.leader(ref, index)
	if !exists {
		return wire.AppendNoTags(b, true)
	}

	b = append(b, 1, tag, 9) // one field of 9 bytes
	b = wire.AppendInt32(b, leader)
	b = wire.AppendInt32(b, epoch)
	return wire.AppendNoTags(b, true)
}

// appendEndpoints writes the response's tagged fields.
func (h *leaderHints) appendEndpoints(b []byte, e *exchange) []byte {
	if len(h.named) == 0 {
		return wire.AppendNoTags(b, e.flexible())
	}

	field := h.appendBrokers(nil, e)
	b = append(b, 1, 0) // one field, of tag 0
	b = binary.AppendUvarint(b, uint64(len(field)))
	return append(b, field...)
}

// appendBrokers writes the list of the named leaders.
func (h *leaderHints) appendBrokers(b []byte, e *exchange) []byte {
	if len(h.named) == 0 {
		return wire.AppendArrayLength(b, 0, true)
	}

	endpoints := h.node.Endpoints(h.node.Image(), e.Conn.Listener())
	endpoints = slices.DeleteFunc(endpoints, func(at node.Endpoint) bool { return !slices.Contains(h.named, at.Node) })
	list := metadataWriter{version: 9, flexible: true} // The list has the layout of Metadata's brokers.
	list.brokers(endpoints)
	return append(b, list.b...)
}
