package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
	f("with --keep-free", 5, dataDir{totalBytes: 1000, heldBytes: 800}, 200, 0, 150)
	f("filled by other programs", 0, dataDir{totalBytes: 1000, heldBytes: 10}, 40, 0, 35)
	f("after a deletion", 0, dataDir{totalBytes: 1000, heldBytes: 500}, 200, 300, 200)
	f("full of uploaded records", 0, dataDir{totalBytes: 1000, heldBytes: 950, evictableBytes: 900}, 50, 0, 850)
	f("of unknown size", 0, dataDir{totalBytes: -1}, -1, 0, ampleBytes)
}

func TestStatusKnowsTheShareOfALargeRack(t *testing.T) {
	f := func(used int32, want string) {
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
		c.adviseOnPlacement(v)
		got, _, _ := strings.Cut(strings.Join(c.Advice, ""), ":")
		bt.Want(t, "advice", got, want)
	}
	f(6, "")
	f(5, "Node 7 holds 0 replicas, and its share by count is 10")
}
