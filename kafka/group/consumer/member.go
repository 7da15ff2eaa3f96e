package consumer

import (
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group/assignor"
	"millrace/kafka/group/reconcile"
)

// Owned is a set of partitions, each with the epoch at which it was assigned to its member.
type Owned = reconcile.Owned[model.TopicID]

// Progress is a member's progress towards its target assignment.
type Progress = reconcile.Progress[model.TopicID]

type reported = reconcile.Reported[model.TopicID]

// The states of a member.
const (
	Stable               = reconcile.Stable
	UnrevokedPartitions  = reconcile.Unrevoked
	UnreleasedPartitions = reconcile.Unreleased
	Unknown              = reconcile.Unknown
)

const (
	epochJoin        = reconcile.EpochJoin
	epochLeave       = reconcile.EpochLeave
	epochLeaveStatic = reconcile.EpochLeaveStatic
)

// each calls f for every partition, in order.
func each(o Owned, f func(topic model.TopicID, partition, epoch int32)) {
	for _, id := range SortedIDs(o) {
		for _, p := range slices.Sorted(maps.Keys(o[id])) {
			f(id, p, o[id][p])
		}
	}
}

// SortedIDs returns the keys in order.
func SortedIDs[V any](m map[model.TopicID]V) []model.TopicID {
	return slices.SortedFunc(maps.Keys(m), func(a, b model.TopicID) int { return slices.Compare(a[:], b[:]) })
}

func equalAssignments(a, b assignor.Assignment) bool {
	return maps.EqualFunc(a, b, func(x, y []int32) bool { return slices.Equal(x, y) })
}

// Protocol is a protocol that a classic member supports, with its metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// ClassicMember holds the fields that only classic-protocol members have.
type ClassicMember struct {
	SessionTimeout time.Duration // whole milliseconds
	Protocols      []Protocol    // in the member's order of preference; at least one
}

func (c *ClassicMember) equal(other *ClassicMember) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.SessionTimeout == other.SessionTimeout && slices.EqualFunc(c.Protocols, other.Protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && slices.Equal(a.Metadata, b.Metadata)
	})
}

// Subscription holds the fields that a member sets through its requests.
type Subscription struct {
	MemberID         string
	InstanceID       string // Empty unless the member is static.
	RackID           string
	ClientID         string
	ClientHost       string
	RebalanceTimeout time.Duration // whole milliseconds
	Topics           []string      // ascending, without duplicates
	Regex            string        // May be empty.
	Assignor         string        // Empty if the member has no preference.
	Classic          *ClassicMember
}

func (s *Subscription) equal(o *Subscription) bool {
	return s.MemberID == o.MemberID && s.InstanceID == o.InstanceID && s.RackID == o.RackID && s.ClientID == o.ClientID &&
		s.ClientHost == o.ClientHost && s.RebalanceTimeout == o.RebalanceTimeout && slices.Equal(s.Topics, o.Topics) &&
		s.Regex == o.Regex && s.Assignor == o.Assignor && s.Classic.equal(o.Classic)
}

// Member is one member of the group. A Member that State returns is immutable: the next change replaces it.
type Member struct {
	Subscription
	Progress
}
