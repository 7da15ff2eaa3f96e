package limits

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// listed counts the groups whose id starts with prefix, by type and state.
func listed(c *bt.Conn, prefix string) map[string]int {
	counts := map[string]int{}
	for _, g := range c.Request(kmsg.NewPtrListGroupsRequest(), 5).(*kmsg.ListGroupsResponse).Groups {
		if strings.HasPrefix(g.Group, prefix) {
			counts[g.GroupType+" "+g.GroupState]++
		}
	}
	return counts
}

// inParallel calls f for 0 to n-1 on the given number of goroutines.
func inParallel(n, workers int, f func(worker, i int)) {
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() {
			for i := w; i < n; i += workers {
				f(w, i)
			}
		})
	}
	all.Wait()
}

// The broker holds ten thousand groups of one member, half of each protocol, and keeps them across a kill.
func TestManyGroups(t *testing.T) {
	bt.Long(t)
	const groups, workers = 10_000, 50
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 1, nil)
	w := watchMemory(t, b)
	classic, modern := make([]*bt.Member, workers), make([]*bt.Consumer, workers)
	for i := range workers {
		classic[i], modern[i] = b.NewMember(t, "many", topic.Name), b.NewConsumer(t, "many", topic.Name)
		classic[i].Session = 600_000
	}
	inParallel(groups/2, workers, func(worker, i int) {
		m := classic[worker]
		m.Group, m.ID = fmt.Sprintf("many-classic-%d", i), ""
		m.Join()
		if m.ID == "" || m.Join().ErrorCode != bt.ErrNone || m.Sync(map[string]string{m.ID: "all"}).ErrorCode != bt.ErrNone {
			t.Errorf("group %s: no member", m.Group)
		}
	})
	inParallel(groups/2, workers, func(worker, i int) {
		m := modern[worker]
		m.Group = fmt.Sprintf("many-modern-%d", i)
		if r := m.Join(); r.ErrorCode != bt.ErrNone || m.Partitions() != 1 {
			t.Errorf("group %s: code %d, %d partitions", m.Group, r.ErrorCode, m.Partitions())
		}
	})
	if t.Failed() {
		return
	}
	w.grown(fmt.Sprint(groups, " groups"), 96<<20)
	whole := func() {
		t.Helper()
		counts := listed(bt.Dial(t, b.Addr), "many-")
		bt.Want(t, "classic groups", counts["classic Stable"], groups/2)
		bt.Want(t, "consumer groups", counts["consumer Stable"], groups/2)
	}
	whole()
	last := modern[0]
	bt.Want(t, "heartbeat", last.Beat().ErrorCode, bt.ErrNone)
	if bt.Outside() != "" {
		return
	}
	b.Kill(t)
	b.Restart(t)
	whole()
	last.Conn = bt.Dial(t, b.Addr)
	bt.Want(t, "heartbeat after a kill", last.Beat().ErrorCode, bt.ErrNone)
}

// One group of a thousand members of each protocol settles.
func TestGroupsOfAThousand(t *testing.T) {
	bt.Long(t)
	const members = 1000
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, members, nil)
	modern := make([]*bt.Consumer, 20)
	all := make([]*bt.Consumer, members)
	for i := range modern {
		modern[i] = b.NewConsumer(t, "thousand-modern", topic.Name)
	}
	inParallel(members, len(modern), func(worker, i int) {
		m := *modern[worker] // a member of its own on the same connection
		m.ID, m.Rebalance = bt.FreshName("member"), 600_000
		if r := m.Join(); r.ErrorCode != bt.ErrNone {
			t.Errorf("join: code %d", r.ErrorCode)
		}
		all[i] = &m
	})
	if t.Failed() {
		return
	}
	bt.Settle(t, members, all...)
	for _, m := range all {
		if m.Partitions() != 1 {
			t.Fatalf("a member has %d partitions", m.Partitions())
		}
	}

	classic := make([]*bt.Member, members)
	waits := make([]func() *kmsg.JoinGroupResponse, members)
	for i := range classic {
		classic[i] = b.NewMember(t, "thousand-classic", topic.Name)
		classic[i].Session, classic[i].Rebalance = 600_000, 600_000
	}
	// The first member's generation begins at once. It rejoins when the others are waiting, so all are in the next generation.
	classic[0].JoinAlone(t)
	for i := 1; i < members; i++ {
		waits[i] = classic[i].Enter()
	}
	waits[0] = classic[0].Enter()
	generation := int32(0)
	for i, wait := range waits {
		r := wait()
		bt.Want(t, "join", r.ErrorCode, bt.ErrNone)
		generation = max(generation, r.Generation)
		if r.Generation != generation {
			t.Fatalf("member %d is in generation %d of %d", i, r.Generation, generation)
		}
	}
	d := classic[0].DescribeGroup(6, "thousand-classic")
	bt.Want(t, "members", len(d.Members), members)
}
