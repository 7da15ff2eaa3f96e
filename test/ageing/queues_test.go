package ageing

import (
	"fmt"
	"io"
	"net/http"
	"strings"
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
		return liveHeap(t, b), b.Metric(t, `millrace_budget_bytes{budget="groups"}`)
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

// liveHeap returns the bytes that survive two collections, of which the first only empties the pools.
func liveHeap(t *testing.T, b *bt.Broker) float64 {
	get(t, "http://"+b.AdminAddr+"/debug/pprof/heap?gc=1")
	response, err := http.Get("http://" + b.AdminAddr + "/debug/pprof/heap?gc=1&debug=1")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	_, figure, _ := strings.Cut(string(text), "# HeapAlloc = ")
	var bytes float64
	if _, scanErr := fmt.Sscan(figure, &bytes); err != nil || scanErr != nil {
		t.Fatal(err, scanErr)
	}
	return bytes
}
