package share

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"millrace/engine/model"
	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

var (
	topic = model.ShardID{Topic: model.TopicID{1}}
	home  = model.ShardID{Topic: model.TopicID{2}}
)

type member = Member[struct{}]

// newGroup returns a group with a connected member for each window, and with QoS 1 messages at the offsets below count.
func newGroup(count int64, windows ...int) (*Group[struct{}], []*member) {
	g := NewGroup[struct{}](home)
	for i, window := range windows {
		g.Connect(g.Join(fmt.Sprint("m", i), uint64(i+1)), uint64(i+1), window)
	}
	for offset := range count {
		g.Accept(stored.Delivery{Shard: topic, Offset: offset, QoS: 1})
	}
	g.Lease()
	return g, slices.Clone(g.Members())
}

func at(offsets ...int64) (list []stored.Position) {
	for _, offset := range offsets {
		list = append(list, stored.At(topic, offset))
	}
	return list
}

// expect compares deliveries with a list of offsets, in which a star marks a copy.
func expect(t *testing.T, deliveries []stored.Delivery, want string) {
	t.Helper()
	var words []string
	for _, d := range deliveries {
		words = append(words, fmt.Sprint(d.Offset)+map[model.ShardID]string{home: "*"}[d.Shard])
	}
	if got := strings.Join(words, " "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func always(stored.Delivery) bool { return true }

func TestMessagesGoRoundTheMembersWithRoom(t *testing.T) {
	g, m := newGroup(6, 1, 3)
	expect(t, m[0].TakeUnsent(), "0")
	expect(t, m[1].TakeUnsent(), "1 2 3")
	expect(t, g.Queue(), "4 5")

	g.Settle(m[1], at(2, 0), nil) // Offset 0 is not its lease.
	g.Lease()
	expect(t, m[0].TakeUnsent(), "")
	expect(t, m[1].TakeUnsent(), "4")
	m[1].Resend()
	expect(t, m[1].TakeUnsent(), "1 3 4")
}

func TestDisconnectReturnsLeasesExceptSentQoS0(t *testing.T) {
	g, m := newGroup(1, 3)
	g.Accept(stored.Delivery{Shard: topic, Offset: 1})
	g.Lease()
	m[0].TakeUnsent()
	g.Accept(stored.Delivery{Shard: topic, Offset: 2})
	g.Accept(stored.Delivery{Shard: topic, Offset: 3, QoS: 1})
	g.Lease()
	g.Disconnect(m[0])
	g.Lease()
	expect(t, g.Queue(), "0 2 3")
}

func TestQueueGrowsOnlyWhileNobodyConsumes(t *testing.T) {
	g, m := newGroup(3, 1)
	if !g.Full(2, 5) || g.BeginCopy(always) != nil {
		t.Error("a group whose member consumes takes more messages, or copies them")
	}
	g.Disconnect(m[0])
	if g.Full(2, 5) || !g.Full(2, 3) {
		t.Error("a group without a connected member is not held to the limit of an offline session")
	}
	if got := g.BeginCopy(func(d stored.Delivery) bool { return d.Offset != 1 }); !slices.Equal(got, at(0, 2)) {
		t.Errorf("it copies %v", got)
	}
	g.RetryCopies()
	if g.BeginCopy(always) != nil {
		t.Error("it copies twice at once")
	}
	g.EndCopy(offline.Redirects{at(0)[0]: 70})
	expect(t, g.Queue(), "70* 1 2")
}

func TestLeasesOfAStalledMemberAreCopied(t *testing.T) {
	g, m := newGroup(3, 3)
	if g.FindStalls() || !g.FindStalls() || g.FindStalls() {
		t.Fatal("the stall is not found by exactly the second check")
	}
	if got := g.BeginCopy(always); !slices.Equal(got, at(0, 1, 2)) {
		t.Fatalf("it copies %v", got)
	}
	g.EndCopy(offline.Redirects{at(0)[0]: 70, at(2)[0]: 72})
	expect(t, m[0].TakeUnsent(), "0 1 2")

	// Of the messages that the member found deleted, the one with a copy is delivered again.
	if lost := g.Settle(m[0], at(0, 1), at(0, 1)); !slices.Equal(lost, at(1)) {
		t.Errorf("it lost %v", lost)
	}
	expect(t, g.Queue(), "70*")
	g.Disconnect(m[0])
	expect(t, g.Queue(), "72* 70*")
}

func TestStoredGroupKeepsLeasesAndLivingMembers(t *testing.T) {
	g, _ := newGroup(3, 1, 1)
	g.Accept(stored.Delivery{Shard: topic, Offset: 3})
	value := g.Save(&stored.State{})
	if want := "02026d300000000000000001026d310000000000000002"; !strings.HasPrefix(fmt.Sprintf("%x", value), want) || g.Changed() {
		t.Errorf("it is stored as %x", value)
	}
	again := NewGroup[struct{}](home)
	again.Load(value, func(id string, number uint64) bool { return id == "m1" && number == 2 })
	expect(t, again.Queue(), "0 1 2")
	if len(again.Members()) != 1 || again.Attended() {
		t.Errorf("it is loaded with the members %+v", again.Members())
	}
	again.Truncated(topic, 2)
	expect(t, again.Queue(), "0 1 -1")
}

func TestOfflineMembersAreNotAmongThoseThatMessagesVisit(t *testing.T) {
	g, m := newGroup(0, 1, 1, 1)
	g.Disconnect(m[1])
	g.Connect(m[0], m[0].Token(), 2)
	if !slices.Equal(g.Connected(), []*member{m[0], m[2]}) || len(g.Members()) != 3 {
		t.Errorf("%d of %d members are connected", len(g.Connected()), len(g.Members()))
	}
}
