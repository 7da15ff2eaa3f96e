package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestJoiningAGroupOfAnotherKindSaysWhatFreesItsID(t *testing.T) {
	b := bt.StartForGroups(t)
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	want := func(code int16, message *string, text string) {
		t.Helper()
		if code != 69 || !strings.Contains(*message, text) {
			t.Fatalf("code %d, want GROUP_ID_NOT_FOUND with %q", code, text)
		}
	}
	streams := func(group, text string) {
		t.Helper()
		m := c.NewThread(group, topic.Name)
		m.Beat()
		want(m.Last.ErrorCode, m.Last.ErrorMessage, text)
	}
	c.Request(&kmsg.JoinGroupRequest{Group: "old", SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "stream"}}}, 3)
	streams("old",
		"Group old is not a streams group. It is a classic group that still has members (1). Stop them and wait until it is Empty")
	share := b.NewShareMember(t, "old", topic.Name).BeatAt(0)
	want(share.ErrorCode, share.ErrorMessage, "It is a classic group and keeps its id until it is deleted")

	bt.Want(t, "alter", c.AlterShareOffset("queue", topic.Name, 0, 0), bt.ErrNone)
	streams("queue", "It is a share group and keeps its id until it is deleted")

	c.NewThread("app", topic.Name).Beat()
	consumer := c.Request(&kmsg.ConsumerGroupHeartbeatRequest{Group: "app", MemberID: "m", RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{topic.Name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}},
		1).(*kmsg.ConsumerGroupHeartbeatResponse)
	want(consumer.ErrorCode, consumer.ErrorMessage, "It is a streams group that still has members (1)")
}

func TestW37BlankShareGroupIDsAreRefused(t *testing.T) {
	b := bt.StartForGroups(t)
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	for _, id := range []string{"", " ", "\t\n"} {
		bt.Want(t, "alter", c.AlterShareOffset(id, topic.Name, 0, 0), 24)
	}
}
