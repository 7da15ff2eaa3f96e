package offsetstopic

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/kafka/group/assignor"
	"millrace/kafka/group/consumer"
)

func TestConsumerRecords(t *testing.T) {
	f := func(c consumer.Change, want string) {
		t.Helper()
		r, _ := consumerRecord("g", c)
		if got := fmt.Sprintf("%x=%x", r.key, r.value); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("%T: %s", c, got)
		}
		if id, ok := groupOf(r.key); id != "g" || !ok {
			t.Errorf("%T is of group %q", c, id)
		}
	}
	partitions := "02 07" + strings.Repeat("00", 15) + " 03 00000001 00000002 00"
	f(consumer.GroupEpoch{Epoch: 4}, "0003 000167 = 0000 00000004 00")
	f(consumer.TargetEpoch{Epoch: 4}, "0006 000167 = 0000 00000004 00")
	f(consumer.PutMember{Subscription: consumer.Subscription{MemberID: "m", RackID: "r", ClientID: "c",
		ClientHost: "h", Topics: []string{"t"}, RebalanceTimeout: time.Second}},
		"0005 000167 00016d = 0000 00 0272 0263 0268 020274 00 000003e8 00 01 00 01 00")
	f(consumer.TargetAssignment{MemberID: "m", Partitions: assignor.Assignment{{7}: {2, 1}}}, "0007 000167 00016d = 0000"+partitions+"00")
	f(consumer.CurrentAssignment{MemberID: "m", Progress: consumer.Progress{Epoch: 4, PreviousEpoch: 3,
		State: consumer.UnrevokedPartitions, Pending: consumer.Owned{{7}: {1: 3, 2: 3}}}},
		"0008 000167 00016d = 0000 00000004 00000003 01 01"+partitions+"00")
}

func TestUpdateWritesOnlyTheDifference(t *testing.T) {
	c := newContents()
	f := func(state, want string) {
		t.Helper()
		var wanted []record
		var got []string
		for pair := range strings.FieldsSeq(state) {
			wanted = append(wanted, record{[]byte(pair[:1]), []byte(pair[1:])})
		}
		for _, r := range c.update("g", wanted) {
			got = append(got, string(r.key)+string(r.value))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q wrote %q, want %q", state, got, want)
		}
	}
	f("a1 b1", "a1 b1")
	f("a1 b1", "")
	f("a2 c1", "b a2 c1")
	f("a1 a2 c1", "")
	f("", "a c")
	if len(c.groups) != 0 {
		t.Errorf("a deleted group takes memory: %v", c.groups)
	}
}
