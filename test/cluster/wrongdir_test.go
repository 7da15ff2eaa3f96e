package cluster

import (
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

func TestStartOnTheWrongDirectoryEmptiesNoPartition(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	n := c.Node(3)
	topic, right := soleReplica(t, c, n), n.DataDir+".right"
	n.Stop(t)
	if err := os.Rename(n.DataDir, right); err != nil {
		t.Fatal(err)
	}
	n.Restart(t)
	brokertest.Require(t, "the leader on the empty directory", lab.WireClient{T: t, Node: n, Topic: topic}.State().Leader, -1)
	n.Stop(t)
	if err := errors.Join(os.RemoveAll(n.DataDir), os.Rename(right, n.DataDir)); err != nil {
		t.Fatal(err)
	}
	startRefused(t, n, "meta away")
	dropClusterState(t, n, "")
	n.Restart(t)
	brokertest.Eventually(t, "an unclean election succeeds", func() bool {
		n.Request(t, &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000}, 2)
		return n.Metadata(t, topic.Name).Topics[0].Partitions[0].Leader == 3
	})
	awaitLogEnd(t, n, topic, 1)
}
