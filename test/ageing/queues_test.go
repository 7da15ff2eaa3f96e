package ageing

import (
	"fmt"
	"testing"

	bt "millrace/test/brokertest"
)

func TestW65SharePartitionsAreChargedForTheirDeliveryState(t *testing.T) {
	bt.Long(t)
	const groups = 40
	b := bt.Start(t, nil)
	c, topic, made := bt.Dial(t, b.Addr), b.NewTopic(t, partitions, nil), 0
	grow := func() (heap, counted float64) {
		for range groups {
			made++
			if code := c.AlterShareOffset(fmt.Sprintf("%036d", made), topic.Name, 0, 0); code != bt.ErrNone {
				t.Fatal("error", code)
			}
		}
		bt.Eventually(t, "the scrapes load all share-partitions", func() bool {
			return b.Metric(t, "millrace_share_partitions_loaded") == float64(made*partitions) &&
				b.Metric(t, fmt.Sprintf(`millrace_share_unavailable{group="%036d",partition="%d",topic=%q}`, made, partitions-1, topic.Name)) == 0
		})
		b.MemStat(t, "HeapAlloc") // The first collection only empties the pools.
		return b.MemStat(t, "HeapAlloc"), b.Metric(t, `millrace_budget_bytes{budget="groups"}`)
	}
	heap, counted := grow()
	grow()
	moreHeap, moreCounted := grow()
	heap, counted = (moreHeap-heap)/(2*groups*partitions), (moreCounted-counted)/(2*groups*partitions)
	t.Logf("a share-partition takes %.0f bytes, and counts as %.0f", heap, counted)
	if counted < 0.7*heap || counted > 2*heap {
		t.Error("the budget is far from the heap")
	}
}
