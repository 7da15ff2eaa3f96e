package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/node"
	bt "millrace/test/brokertest"
)

func TestRoomOfADisk(t *testing.T) {
	f := func(what string, keepFree percentFlag, d dataDir, spare, reclaimable, want int64) {
		t.Helper()
		d.SpareBytes, d.ReclaimableBytes = spare, reclaimable
		pl := planner{planOptions: planOptions{roomFlags: roomFlags{keepFree: keepFree}}}
		bt.Want(t, what, pl.roomOf(&d, []*dataDir{&d}), want)
	}
	f("its own", 0, dataDir{totalBytes: 1000, heldBytes: 800}, 200, 0, 100)
	f("with --keep-free", 5, dataDir{totalBytes: 1000e6, heldBytes: 800e6}, 200e6, 0, 150e6)
	f("tiny, with --keep-free", 1, dataDir{totalBytes: 30 << 20}, 30<<20, 0, 28<<20)
	f("filled by other programs", 0, dataDir{totalBytes: 1000, heldBytes: 10}, 40, 0, 35)
	f("after a deletion", 0, dataDir{totalBytes: 1000, heldBytes: 500}, 200, 300, 200)
	f("full of uploaded records", 0, dataDir{totalBytes: 1000, heldBytes: 950, evictableBytes: 900}, 50, 0, 850)
	f("of unknown size", 0, dataDir{totalBytes: -1}, -1, 0, ampleBytes)
}

func TestStatusKnowsTheShareOfALargeRack(t *testing.T) {
	f := func(used int32, last *node.Maintenance, want string) {
		t.Helper()
		c, v := clusterStatus{Healthy: true}, new(clusterView)
		for id, rack := range strings.Split("b,c,a,a,a,a,a,a", ",") {
			c.Nodes = append(c.Nodes, nodeStatus{ID: int32(id)})
			v.brokers = append(v.brokers, kmsg.DescribeClusterResponseBroker{NodeID: int32(id), Rack: &rack})
		}
		for i := range int32(60) {
			v.partitions = append(v.partitions, partitionView{Replicas: []int32{0, 1, 2 + i%used}})
			for _, id := range v.partitions[i].Replicas {
				c.Nodes[id].Replicas++
			}
		}
		c.Nodes[7].Maintenance = last
		c.adviseOnPlacement(v)
		got, _, _ := strings.Cut(strings.Join(c.Advice, ""), ":")
		bt.Want(t, "advice", got, want)
	}
	f(6, nil, "")
	f(5, new(node.Maintenance), "")
	f(5, nil, "Node 7 holds 0 replicas, and its share by count is 10")
}

func TestBalanceCountsNoLeadersForANodeInMaintenance(t *testing.T) {
	v := clusterView{maintenance: map[int32]node.Maintenance{1: {}}}
	f := func(what string, replicas []int32, want int32) {
		t.Helper()
		bt.Want(t, what, v.leaderAfter(partitionView{Leader: 3}, replicas), want)
	}
	f("another is preferred", []int32{2, 1, 3}, 2)
	f("the leader stays", []int32{1, 2, 3}, 3)
	f("the leader moves away", []int32{1, 2, 4}, 2)
	f("no other can lead", []int32{1}, 1)
}
