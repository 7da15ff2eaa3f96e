package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// CommitCheck validates the partitions of an offset commit. The zero value accepts all.
type CommitCheck struct {
	member *Member
	epoch  int32
}

// CheckCommit validates the sender of an offset commit. It accepts a caller without an epoch while the group is empty, a
// transaction that names no member, or a member. version is the OffsetCommit version, which must be at least 9 for a
// consumer-protocol member; it is ignored for a transactional commit.
//
// A member with an older epoch may commit for the partitions that it has held since that epoch. The caller must pass each
// partition to CommitCheck.Partition, and refuse the whole request if one fails.
func (s *State) CheckCommit(memberID string, instanceID *string, epoch int32, transactional bool, version int16) (CommitCheck, error) {
	if epoch < 0 && len(s.members) == 0 {
		return CommitCheck{}, nil
	}
	if transactional && epoch == -1 && memberID == "" && instanceID == nil {
		return CommitCheck{}, nil
	}
	m := s.members[memberID]
	if m == nil {
		return CommitCheck{}, refuse(kerr.UnknownMemberID, "Member %s is not a member of the group.", memberID)
	}
	if !transactional && m.Classic == nil && version < 9 {
		return CommitCheck{}, refuse(kerr.UnsupportedVersion,
			"OffsetCommit version 9 or above must be used by members using the consumer group protocol")
	}
	if epoch == m.Epoch {
		return CommitCheck{}, nil
	}
	if epoch > m.Epoch {
		return CommitCheck{}, m.stale("Received epoch %d is newer than current member epoch %d.", epoch, m.Epoch)
	}
	return CommitCheck{member: m, epoch: epoch}, nil
}

// Partition returns an error unless the member has held the partition since the epoch of the commit.
func (c CommitCheck) Partition(topic model.TopicID, partition int32) error {
	if c.member == nil {
		return nil
	}
	since, ok := c.member.Since(topic, partition)
	if !ok {
		return c.member.stale("Partition %v-%d is not assigned or pending revocation for member.", topic, partition)
	}
	if c.epoch < since {
		return c.member.stale("Received epoch %d is older than the assignment epoch %d of the partition.", c.epoch, since)
	}
	return nil
}

// CheckFetch validates the sender of an OffsetFetch. It accepts a caller without a member ID and epoch, or a member with its
// current epoch. Below version 9, memberID is nil and epoch is -1.
func (s *State) CheckFetch(memberID *string, epoch int32) error {
	if memberID == nil && epoch < 0 {
		return nil
	}
	id := ""
	if memberID != nil {
		id = *memberID
	}
	m := s.members[id]
	if m == nil {
		return refuse(kerr.UnknownMemberID, "Member %s is not a member of the group.", id)
	}
	if epoch != m.Epoch {
		return m.stale("The received epoch %d does not match the expected member epoch %d.", epoch, m.Epoch)
	}
	return nil
}

// stale returns the error for a wrong epoch, with the code that the member's protocol uses.
func (m *Member) stale(format string, args ...any) error {
	if m.Classic != nil {
		return refuse(kerr.IllegalGeneration, format, args...)
	}
	return refuse(kerr.StaleMemberEpoch, format, args...)
}
