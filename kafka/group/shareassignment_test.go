package group

import "testing"

func TestW51PartitionAddedWhileNobodyCoordinates(t *testing.T) {
	s := newSharing(t)
	s.beat("a", 0, nil)
	s.beat("a", -1, nil)
	s.topic.partitions++
	s.restart()
	s.c.Tick(s.now)
	s.apply()
	s.wantStarts("-1@1 -1@2 0@3 ")
}

func TestW57OnlyTheLastConnectionOfAMemberCounts(t *testing.T) {
	s := newSharing(t)
	epochs := map[string]int32{"a": s.beat("a", 0, nil).MemberEpoch, "b": s.beat("b", 0, nil).MemberEpoch}
	f := func(what string, wantA, wantB int) {
		t.Helper()
		s.apply()
		state := s.c.share("q").State()
		if a, b := len(state.Member("a").Assigned[s.id]), len(state.Member("b").Assigned[s.id]); a != wantA || b != wantB {
			t.Fatalf("%s: the members have %d and %d partitions, want %d and %d", what, a, b, wantA, wantB)
		}
	}
	s.c.ShareConnected("q", "b", 1)
	s.c.ShareConnected("q", "b", 2)
	s.c.ShareDisconnected(s.now, "q", 1)
	f("an earlier connection closes", 1, 1)
	s.c.ShareDisconnected(s.now, "q", 2)
	f("the last one closes", 2, 1)
	s.restart()
	if code := s.beat("b", epochs["b"], nil).ErrorCode; code != 0 {
		t.Fatalf("heartbeat at a new coordinator: error %d", code)
	}
	f("a new coordinator", 2, 1)
}

func TestW57PartitionsHaveReadersWhenAllMembersAreAbsent(t *testing.T) {
	s := newSharing(t)
	s.beat("a", 0, nil)
	epoch := s.beat("b", 0, nil).MemberEpoch
	s.c.ShareConnected("q", "b", 1)
	s.c.ShareDisconnected(s.now, "q", 1)
	s.beat("a", -1, nil)
	s.restart()
	if r := s.beat("b", epoch, nil); r.Assignment == nil || len(r.Assignment.TopicPartitions[0].Partitions) != 2 {
		t.Fatalf("the only member, at a new coordinator: %+v", r)
	}
}
