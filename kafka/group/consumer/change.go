package consumer

import "millrace/kafka/group/assignor"

// Change is one durable change of a group, a value of one of the types below. The changes of an operation are atomic: either
// all become durable, in order, or none does. Their slices and maps are shared with the group and must not be modified.
type Change interface {
	// Append appends the encoded change to dst.
	Append(dst []byte) []byte
	apply(s *State) error
}

// GroupEpoch sets the epoch of the group.
type GroupEpoch struct {
	Epoch        int32
	MetadataHash uint64 // Hash of the subscribed topics.
}

// PutMember sets the subscription of a member, and adds the member if it is new.
type PutMember struct{ Subscription }

// DeleteMember removes a member with its subscription and assignments.
type DeleteMember struct{ MemberID string }

// TargetEpoch sets the epoch of the target assignment.
type TargetEpoch struct {
	Epoch      int32
	TimeMillis int64 // When it was computed, or 0 if the group was empty.
}

// TargetAssignment sets the target assignment of one member.
type TargetAssignment struct {
	MemberID   string
	Partitions assignor.Assignment
}

// CurrentAssignment sets a member's progress towards its target assignment.
type CurrentAssignment struct {
	MemberID string
	Progress
}

// PutRegex sets the topics that a regular expression matches.
type PutRegex struct {
	Regex  string
	Topics []string // ascending
}

// DeleteRegex removes a regular expression that nobody is subscribed to any more.
type DeleteRegex struct{ Regex string }

// DeleteGroup removes everything.
type DeleteGroup struct{}
