package cluster

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestN145LostNodeIsReplacedAndANewOneFilled(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	o := operated{t, bt.NewCluster(t, 5, "millrace.self.healing.enable=true", "millrace.self.healing.delay.ms=5000")}
	for i, rack := range strings.Split("a,b,c,a,b", ",") {
		o.Nodes[i].Settings["broker.rack"] = rack
	}
	o.Start(t)
	m := checker.StartMoving(&lab.Lab{Cluster: o.Cluster, T: t}, 12, 1000)
	m.AwaitWrites(24)

	lost := o.Node(4)
	lost.Kill(t)
	added := o.NewNode()
	added.Settings["broker.rack"] = "a"
	added.Restart(t)

	m.AwaitRedundancy(lost)
	bt.Eventually(t, "the new node has its share", func() bool { return m.On(added) >= 6 })
	m.AwaitRedundancy(lost)
	m.AwaitWrites(24)
	m.Verify()
	o.awaitOutput("cluster status", "The replicas of node 4 have been replaced.")
}
