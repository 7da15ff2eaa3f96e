package cluster

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// TestShareGroupUnderKills sends SIGKILL to one node after the other, MILLRACE_TEST_KILLS times or as often as MILLRACE_TEST_TIME
// allows. So it hits the leaders of the records, of their delivery state and of the dead letters, and the coordinator.
func TestShareGroupUnderKills(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: brokertest.NewCluster(t, 3), T: t}
	checker.AllowShortLocks(l)
	l.StartAll()
	w := checker.StartShares(l)
	defer w.Close()
	pauses := map[string][]time.Duration{}
	kills, began, limit := 0, time.Now(), brokertest.TimeLimit(t)
	for ; kills == 0 || kills < int(brokertest.Number(t, "MILLRACE_TEST_KILLS", 3)) && (limit == 0 || time.Since(began) < limit); kills++ {
		partition := int32(kills % len(w.Replicas))
		w.WatchDeliveries()
		w.FirstDelivery(checker.RawConsumer, partition)
		w.FirstDelivery(checker.KgoConsumer, partition)
		time.Sleep(rand.N(200 * time.Millisecond))
		victim := l.Node(l.Nodes[0].AwaitPartition(t, w.Topic, partition, brokertest.InSync).Leader)
		killed := time.Now()
		victim.Kill(t)
		w.WatchDeliveries()
		for _, by := range []string{checker.RawConsumer, checker.KgoConsumer} {
			pauses[by] = append(pauses[by], w.FirstDelivery(by, partition).Sub(killed).Round(time.Millisecond))
		}
		l.Start(t)
		w.AwaitRecovery()
		l.Nodes[0].Request(t, kmsg.NewPtrElectLeadersRequest(), 2)
	}
	w.Verify()
	if got := brokertest.Dial(t, l.Nodes[0].Addr).TopicConfig(t, checker.ShareStateTopic, "min.insync.replicas"); *got.Value != "2" {
		t.Errorf("the delivery state has min.insync.replicas=%s", *got.Value)
	}
	for by, list := range pauses {
		slices.Sort(list)
		t.Logf("%d kills of a leader, until %s goes on: median %v, 90th percentile %v, longest %v",
			kills, by, list[kills/2], list[kills*9/10], list[kills-1])
	}
}
