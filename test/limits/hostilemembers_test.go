package limits

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// Members that misuse a group cost bounded memory, get the protocol's own codes, and leave a well-behaved group alone.
func TestHostileMembers(t *testing.T) {
	bt.Long(t)
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 1, nil)
	good := b.NewConsumer(t, bt.FreshName("good"), topic.Name)
	bt.Want(t, "join", good.Join().ErrorCode, bt.ErrNone)
	w := watchMemory(t, b)

	// Member ids that are requested and never used, members that join and disconnect, and one that never syncs.
	m := b.NewMember(t, bt.FreshName("loop"), topic.Name)
	for range 3000 {
		m.ID = ""
		if code := m.Join().ErrorCode; code != bt.ErrMemberIDRequired {
			t.Fatalf("join: code %d", code)
		}
	}
	m.Group, m.JoinVersion, m.Rebalance = bt.FreshName("unsynced"), 3, 300
	m.ID = ""
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Eventually(t, "who never syncs is out", func() bool { return m.Heartbeat() == bt.ErrUnknownMember })
	c := b.NewConsumer(t, bt.FreshName("loop"), topic.Name)
	for range 1000 {
		c.ID = bt.FreshName("member")
		bt.Want(t, "join", c.Join().ErrorCode, bt.ErrNone)
		bt.Want(t, "leave", c.Leave(-1), bt.ErrNone)
	}
	bt.Want(t, "members left", len(c.DescribeConsumerGroup(c.Group).Members), 0)

	// Each member has 10 MB of metadata, until the coordinator reaches its limit.
	refused := false
	big := b.NewMember(t, "big", topic.Name)
	big.JoinVersion = 3
	big.Metadata = append(big.Metadata, make([]byte, 10_000_000)...)
	for i := range 40 {
		big.Group, big.ID = fmt.Sprintf("big-%d", i), ""
		switch code := big.Join().ErrorCode; code {
		case bt.ErrNone:
		case bt.ErrGroupMaxSize:
			refused = true
		default:
			t.Fatalf("join with 10 MB: code %d", code)
		}
	}
	if !refused {
		t.Error("400 MB of metadata are held")
	}
	c.Topics, c.ID = []string{strings.Repeat("x", 10_000_000)}, bt.FreshName("member")
	bt.Want(t, "join with a name of 10 MB", c.Join().ErrorCode, bt.ErrGroupMaxSize)
	regex := strings.Repeat("(a|b)", 100_000)
	c.Topics, c.Regex = nil, &regex
	if code := c.Join().ErrorCode; code != bt.ErrInvalidRegex && code != bt.ErrGroupMaxSize {
		t.Errorf("join with an expression of 500 KB: code %d", code)
	}

	// A slow regular expression must not block other requests.
	for i := range 100 {
		b.CreateTopic(t, fmt.Sprintf("regex-%030d", i), 1, nil)
	}
	slow := strings.Repeat("(?:.?){1000}", 3)
	c.ID, c.Topics, c.Regex = bt.FreshName("member"), nil, &slow
	bt.Want(t, "join with an expression that is slow", c.Join().ErrorCode, bt.ErrNone)
	for range 20 {
		began := time.Now()
		bt.Want(t, "the good member", good.Beat().ErrorCode, bt.ErrNone)
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("a heartbeat beside it took %v", took)
		}
	}
	large := strings.Repeat("(?:.?){1000}", 20)
	c.Regex = &large
	bt.Want(t, "join with an expression that is too large", c.Join().ErrorCode, bt.ErrInvalidRegex)

	// Offsets of partitions that do not exist.
	lost := bt.Topic{Name: "no-such-topic"}
	simple := &bt.Member{Conn: m.Conn, Group: bt.FreshName("lost"), Generation: -1}
	for range 1000 {
		bt.Want(t, "commit", simple.Commit(8, lost, 1, nil), bt.ErrUnknownTopicOrPartition)
	}
	bt.Want(t, "groups that only such commits named", listed(m.Conn, simple.Group)["classic Empty"], 0)

	w.grown("hostile members", 384<<20)
	bt.Want(t, "the good member", good.Beat().ErrorCode, bt.ErrNone)
	r := kmsg.NewPtrListGroupsRequest()
	bt.Want(t, "list", m.Request(r, 5).(*kmsg.ListGroupsResponse).ErrorCode, bt.ErrNone)
}

// TestDescribedOnceHoweverOftenNamed checks that a request that names a large group very many times describes it once. Each of
// many other groups is described once too, a few at a time.
func TestDescribedOnceHoweverOftenNamed(t *testing.T) {
	b := bt.StartForGroups(t)
	topic := b.NewTopic(t, 1, nil)
	m := b.NewMember(t, bt.FreshName("large"), topic.Name)
	m.JoinVersion = 3
	m.Metadata = append(m.Metadata, make([]byte, 1_000_000)...)
	bt.Want(t, "join", m.Join().ErrorCode, bt.ErrNone)
	bt.Want(t, "sync", m.Sync(map[string]string{m.ID: "all"}).ErrorCode, bt.ErrNone)
	names := slices.Repeat([]string{m.Group}, 50_000)
	for i := range 5000 {
		names = append(names, fmt.Sprint("unknown-", i))
	}
	w := watchMemory(t, b)
	classic := kmsg.NewPtrDescribeGroupsRequest()
	classic.Groups = names
	described := m.Request(classic, 5).(*kmsg.DescribeGroupsResponse).Groups
	bt.Want(t, "groups described", len(described), 5001)
	bt.Want(t, "members of the large one", len(described[0].Members), 1)
	bt.Want(t, "the last", described[5000].Group, "unknown-4999")
	consumer := kmsg.NewPtrConsumerGroupDescribeRequest()
	consumer.Groups = names
	bt.Want(t, "consumer groups described", len(m.Request(consumer, 1).(*kmsg.ConsumerGroupDescribeResponse).Groups), 5001)
	w.grown("50,000 times the same group", 64<<20)
}
