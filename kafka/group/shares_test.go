package group

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/share"
)

// sharing has a share group "q" that reads the topic "t".
type sharing struct {
	*breakable
	topic  *oneTopic
	id     model.TopicID
	config share.Config
}

func newSharing(t *testing.T) *sharing {
	s := &sharing{breakable: newBreakable(t, false),
		config: share.Config{SessionTimeout: 10 * time.Second, MembersMax: 2, FromLatest: true}}
	s.topic = s.c.o.Topics.(*oneTopic)
	topic, _ := s.topic.Topic("t")
	s.id, s.c.o.ShareConfig = topic.ID, func(string) share.Config { return s.config }
	return s
}

func (s *sharing) beat(member string, epoch int32, ends map[model.ShardID]int64) (resp *kmsg.ShareGroupHeartbeatResponse) {
	s.Helper()
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "q", MemberID: member, MemberEpoch: epoch}
	if epoch == 0 {
		req.SubscribedTopicNames = []string{"t"}
	}
	s.c.ShareHeartbeat(s.now, req, Client{}, ends, func(r kmsg.Response) { resp = r.(*kmsg.ShareGroupHeartbeatResponse) })
	s.apply()
	members, size := s.c.members, s.c.metadataBytes
	s.c.recount()
	if members != s.c.members || size != s.c.metadataBytes {
		s.Fatalf("%d members and %d bytes are counted, %d and %d are there", members, size, s.c.members, s.c.metadataBytes)
	}
	return resp
}

func (s *sharing) wantStarts(want string) {
	s.Helper()
	got := ""
	for _, e := range s.store.SharePartitions("q") {
		got += fmt.Sprintf("%d@%d ", e.Start, e.StateEpoch)
	}
	if got != want {
		s.Fatalf("start offsets and state epochs %q, want %q", got, want)
	}
}

func TestW29LatestIsTheEndAtTheJoin(t *testing.T) {
	s := newSharing(t)
	epoch := s.beat("a", 0, map[model.ShardID]int64{{Topic: s.id}: 7}).MemberEpoch
	s.wantStarts("7@1 -1@2 ")
	s.topic.partitions++
	s.c.TopicsChanged()
	s.beat("a", epoch, nil)
	s.wantStarts("7@1 -1@2 0@3 ")
	s.beat("a", -1, nil)
	s.restart()
	s.beat("b", 0, map[model.ShardID]int64{{Topic: s.id}: 9})
	s.wantStarts("7@1 -1@2 0@3 ")

	s.beat("b", -1, nil)
	s.config.FromLatest = false
	s.c.ConfigsChanged()
	s.c.DeleteShareOffsets(s.now, "q", []model.TopicID{s.id}, func(error, []bool) {}) // not yet applied when the next member comes
	s.beat("c", 0, map[model.ShardID]int64{{Topic: s.id}: 9})
	s.wantStarts("-1@4 -1@5 -1@6 ")
}

func TestShareGroupThatIsJoinedDuringItsDeletionGetsItsPartitions(t *testing.T) {
	s := newSharing(t)
	s.beat("a", 0, nil)
	s.beat("a", -1, nil)
	s.c.DeleteGroup(s.now, "q", func(error) {}) // not yet applied when the next member comes
	s.beat("b", 0, nil)
	s.wantStarts("-1@3 -1@4 ")
}

func TestW05ShareMembersExpireAndTheGroupStays(t *testing.T) {
	s := newSharing(t)
	s.beat("silent", 0, nil)
	epoch := s.beat("a", 0, nil).MemberEpoch
	if code := s.beat("third", 0, nil).ErrorCode; code != kerr.GroupMaxSizeReached.Code {
		t.Fatalf("a member too many: %d", code)
	}
	s.pass(9 * time.Second)
	snapshot, _ := s.store.Snapshot(nil)
	if err := s.store.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	s.restart()
	s.pass(9 * time.Second)
	if r := s.beat("a", epoch, nil); r.ErrorCode != 0 || r.Assignment != nil {
		t.Fatalf("after a restart: %+v", r)
	}
	s.pass(2 * time.Second)
	if r := s.beat("a", epoch, nil); len(r.Assignment.TopicPartitions[0].Partitions) != 2 {
		t.Fatalf("alone: %+v", r)
	}
	s.pass(time.Hour)
	if d := s.c.ShareDescribe("q"); d.GroupState != share.PhaseEmpty {
		t.Fatalf("an hour later: %+v", d)
	}
	s.wantStarts("-1@1 -1@2 ")
}

func TestShareGroupThatIsSetAsideKeepsItsPartitions(t *testing.T) {
	s := newSharing(t)
	epoch := s.beat("a", 0, nil).MemberEpoch
	s.c.share("q").Group = nil // any use of the rules panics
	f := func(epoch int32, want error) {
		t.Helper()
		if got := s.beat("a", epoch, nil).ErrorCode; got != code(want) {
			t.Fatalf("error %d, want %v", got, want)
		}
	}
	f(epoch, kerr.NotCoordinator)
	f(epoch, kerr.UnknownMemberID)
	f(0, kerr.CoordinatorNotAvailable)
	s.pass(time.Minute)
	f(0, nil)
	s.wantStarts("-1@1 -1@2 ")
}

func TestBytesOfShareGroups(t *testing.T) {
	topic := model.TopicID([]byte("0123456789abcdef"))
	command := AppendCommand(nil, []Change{
		{kind: kindShare, Group: "q", steps: []step{share.GroupEpoch{Epoch: 2, TopicsHash: 3},
			share.PutMember{Subscription: share.Subscription{MemberID: "m", RackID: "r", ClientID: "c",
				ClientHost: "h", Topics: []string{"t"}}},
			share.MemberEpoch{MemberID: "m", Epoch: 2, Previous: 1},
			share.Assign{MemberID: "m", Partitions: map[model.TopicID][]int32{topic: {1}}}}},
		{kind: kindPutShare, Group: "q", Topic: topic, Partition: 1, Share: SharePartition{Start: -1, Since: 5}},
	})
	const steps = "\x04" + "\x01\x01\x04\x00\x00\x00\x00\x00\x00\x00\x03" + "\x02\x01\x01m\x01r\x01c\x01h\x01\x01t" +
		"\x03\x01\x01m\x04\x02" +
		"\x04\x01\x01m\x010123456789abcdef\x01\x02"
	const entry = "0123456789abcdef\x02\x01\x0a\x00"
	if want := "\x01\x02" + "\x0a\x01q" + steps + "\x0b\x01q" + entry; string(command) != want {
		t.Errorf("command %q, want %q", command, want)
	}
	s := NewStore()
	for n := range len(command) {
		if _, err := s.Apply(command[:n]); err == nil {
			t.Errorf("the first %d bytes are taken", n)
		}
	}
	if _, err := s.Apply(command); err != nil {
		t.Fatal(err)
	}
	want := []byte("\x04\x01\x01q\x00\x00\x0a" + steps + "\x00\x00\x01" + entry + "\x02" + "\x00\x02")
	if got, _ := s.Snapshot(nil); !bytes.Equal(got, want) {
		t.Errorf("snapshot %q, want %q", got, want)
	}
}
