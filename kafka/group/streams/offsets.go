package streams

import "github.com/twmb/franz-go/pkg/kerr"

// Committer identifies the sender of an offset commit.
type Committer struct {
	MemberID      string
	Epoch         int32
	Transactional bool
	Version       int16 // The version of the OffsetCommit request.
}

// CheckCommit validates the sender of an offset. It accepts a caller without an epoch while the group is empty, a transaction
// that names no member, or a member. A member with an older epoch may commit for the active tasks that it has held since that
// epoch.
func (s *State) CheckCommit(c Committer, topic string, partition int32) error {
	if c.Epoch < 0 && (len(s.members) == 0 || c.Transactional && c.MemberID == "") {
		return nil
	}
	m := s.members[c.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case !c.Transactional && c.Version < 9:
		return kerr.UnsupportedVersion
	case c.Epoch == m.Epoch:
		return nil
	}
	if since, held := m.Since(Key{s.readers[topic], Active}, partition); held && since <= c.Epoch && c.Epoch < m.Epoch {
		return nil
	}
	return kerr.StaleMemberEpoch
}

// CheckFetch validates the sender of an OffsetFetch. It accepts a caller without a member ID and epoch, or a member with its
// current epoch.
func (s *State) CheckFetch(memberID *string, epoch int32) error {
	switch {
	case memberID == nil && epoch < 0:
		return nil
	case memberID == nil || s.members[*memberID] == nil:
		return refuse(kerr.UnknownMemberID, "The member is not a member of the group.")
	case epoch != s.members[*memberID].Epoch:
		return refuse(kerr.StaleMemberEpoch, "The received epoch %d does not match the expected member epoch %d.",
			epoch, s.members[*memberID].Epoch)
	}
	return nil
}
