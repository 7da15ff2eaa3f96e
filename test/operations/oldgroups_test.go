package operations

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/coordinator"
	bt "millrace/test/brokertest"
)

// leaveGroups commits offset 0 for the groups "console-0" and so on, in each partition.
func leaveGroups(t *testing.T, b *bt.Broker, groups int, topic bt.Topic, partitions int32) {
	const clients = 50
	offsets := kmsg.OffsetCommitRequestTopic{Topic: topic.Name}
	for p := range partitions {
		offsets.Partitions = append(offsets.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
	}
	var all sync.WaitGroup
	for client := range clients {
		c := bt.Dial(t, b.Addr)
		all.Go(func() {
			for i := client; i < groups; i += clients {
				req := &kmsg.OffsetCommitRequest{Group: fmt.Sprint("console-", i), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{offsets}}
				if code := c.Request(req, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != bt.ErrNone {
					t.Errorf("commit: error %d", code)
					return
				}
			}
		})
	}
	all.Wait()
}

func TestI16OldGroupsTakeNoLagSeriesFromThoseInUse(t *testing.T) {
	bt.Long(t)
	b := bt.StartForGroups(t)
	wide, orders := b.NewTopic(t, 50, nil), b.NewTopic(t, 1, nil)
	bt.Dial(t, b.Addr).MustProduce(orders, 0, bt.BatchOf("a", "b", "c"))
	member := b.NewMember(t, "with-member", orders.Name)
	member.Session = 600_000
	member.JoinAlone(t)
	bt.Want(t, "commit", member.Commit(8, orders, 1, nil), bt.ErrNone)
	left := b.NewMember(t, "members-left", orders.Name)
	left.Generation = -1
	bt.Want(t, "commit", left.Commit(8, orders, 0, nil), bt.ErrNone)
	leaveGroups(t, b, 500, wide, 50)
	loner := b.NewMember(t, "without-member", orders.Name)
	loner.Generation = -1
	bt.Want(t, "commit", loner.Commit(8, orders, 2, nil), bt.ErrNone)
	metrics := b.Metrics(t)
	for _, want := range []string{
		fmt.Sprintf(`millrace_group_lag{group=%q,partition="0",topic=%q} 2`, member.Group, orders.Name),
		fmt.Sprintf(`millrace_group_lag{group=%q,partition="0",topic=%q} 1`, loner.Group, orders.Name),
		fmt.Sprintf(`millrace_group_lag{group=%q,partition="0",topic=%q} 3`, left.Group, orders.Name),
		"millrace_group_lag_unshown 5003", "millrace_group_lag_unshown_live 0",
	} {
		bt.Want(t, want, strings.Contains(metrics, "\n"+want+"\n"), true)
	}
}

func TestI17EveryGroupCanBeFoundAmongMoreThanAreWatched(t *testing.T) {
	bt.Long(t)
	const groups = coordinator.WatchedMax + 2000
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("a"))
	leaveGroups(t, b, groups, topic, 1)
	type row struct {
		ID  string
		Lag int
	}
	var list struct {
		Total, Matches, Unranked int
		Rows                     []row
	}
	b.AdminJSON(t, "groups", &list)
	if list.Total != groups || list.Matches != groups || list.Unranked == 0 || list.Rows[0] != (row{"console-0", 1}) {
		t.Errorf("%d groups, %d matches, %d unranked, first %v", list.Total, list.Matches, list.Unranked, list.Rows[0])
	}
	b.AdminJSON(t, "groups", &list, "filter", "console-999")
	if list.Total != groups || list.Matches != 11 || list.Unranked != 0 || len(list.Rows) != 11 {
		t.Errorf("filtered: %d groups, %d matches, %d unranked, rows %v", list.Total, list.Matches, list.Unranked, list.Rows)
	}
	var oldest row
	b.AdminJSON(t, "group", &oldest, "id", "console-0")
	bt.Want(t, "the oldest group", oldest, row{"console-0", 1})
}

func TestI16PartitionsWithoutACommitAreCounted(t *testing.T) {
	b := bt.StartForConsumers(t)
	topic := b.NewTopic(t, 3, nil)
	member := b.NewConsumer(t, "stuck", topic.Name)
	member.Join()
	bt.Settle(t, 3, member)
	bt.Want(t, "partitions", b.Metric(t, fmt.Sprintf("millrace_group_uncommitted_partitions{group=%q}", member.Group)), 3)
}
