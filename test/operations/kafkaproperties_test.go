package operations

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/node"
	bt "millrace/test/brokertest"
)

func TestKRaftFilesStartACluster(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		c := bt.NewCluster(t, size)
		var voters []string
		for id, n := range c.Nodes {
			voters = append(voters, fmt.Sprint(id, "@", n.PeerAddr))
		}
		for id, n := range c.Nodes {
			file := n.DataDir + ".properties"
			text := fmt.Sprintf("process.roles=broker,controller\nnode.id=%d\ncontroller.quorum.voters=%s\n"+
				"controller.listener.names=CONTROLLER\n"+
				"default.replication.factor=%d\nnum.io.threads=8\nvendor.feature=1\n", id, strings.Join(voters, ","), size)
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			n.Settings["listeners"] = "PLAINTEXT://" + n.Addr + ",CONTROLLER://" + n.PeerAddr
			n.ID, n.PeerAddr, n.List, n.Wrapper = 0, "", "", []string{"sh", "-c", `exec "$@" --config "$0"`, file}
		}
		c.Start(t)
		for _, n := range c.Nodes {
			checkKafkaToolRequests(t, n.Broker, size)
			if log := n.Log(); !strings.Contains(log, "vendor.feature") ||
				!strings.Contains(log, "num.io.threads") || strings.Contains(log, "default.replication.factor") {
				t.Errorf("log:\n%s", log)
			}
		}
	}
}

// checkKafkaToolRequests sends what Kafka's tools send for the offsets topic, elections, the quorum and transactions.
func checkKafkaToolRequests(t *testing.T, b *bt.Broker, nodes int) {
	c := bt.Dial(t, b.Addr)
	var meta *kmsg.MetadataResponse
	bt.Eventually(t, "the offsets topic", func() bool {
		meta = c.Request(bt.MetadataRequest(node.OffsetsTopic), 12).(*kmsg.MetadataResponse)
		return meta.Topics[0].ErrorCode == bt.ErrNone
	})
	if rt := meta.Topics[0]; !rt.IsInternal || len(rt.Partitions[0].Replicas) != nodes {
		t.Errorf("offsets topic: %+v", rt)
	}
	offsets := bt.Topic{Name: node.OffsetsTopic, ID: meta.Topics[0].TopicID}
	if code := c.Produce(offsets, 0, bt.BatchOf("v").Encode()).ErrorCode; nodes == 1 || code != kerr.NotLeaderForPartition.Code {
		bt.Want(t, "produce to the offsets topic", code, bt.ErrInvalidTopic)
	}
	bt.Eventually(t, "no election is needed", func() bool {
		elected := c.Request(bt.Minimal(43, 2, offsets), 2).(*kmsg.ElectLeadersResponse)
		return elected.Topics[0].Partitions[0].ErrorCode == kerr.ElectionNotNeeded.Code
	})
	bt.Eventually(t, "every node votes", func() bool {
		quorum := c.Request(bt.Minimal(55, 2, offsets), 2).(*kmsg.DescribeQuorumResponse).Topics
		return len(quorum) == 1 && quorum[0].Partitions[0].LeaderID >= 0 && len(quorum[0].Partitions[0].CurrentVoters) == nodes
	})
	listed := c.Request(&kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing", "Odd"}}, 2).(*kmsg.ListTransactionsResponse)
	if listed.ErrorCode != bt.ErrNone || len(listed.TransactionStates) > 0 || !slices.Equal(listed.UnknownStateFilters, []string{"Odd"}) {
		t.Errorf("transactions: %+v", listed)
	}
	listed = c.Request(&kmsg.ListTransactionsRequest{TransactionalIDPattern: kmsg.StringPtr("(")}, 2).(*kmsg.ListTransactionsResponse)
	bt.Want(t, "a bad pattern", listed.ErrorCode, kerr.InvalidRegularExpression.Code)
}

func TestClusterReplicationFactorOnOneBroker(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"default.replication.factor": "3"})
	checkKafkaToolRequests(t, b, 1)
	const remedy = "default.replication.factor=1"
	c, spec := bt.Dial(t, b.Addr), bt.NewTopicSpec("orders", 1, nil)
	spec.ReplicationFactor = -1
	for _, validateOnly := range []bool{true, false} {
		rt := c.Request(bt.CreateTopicsRequest(validateOnly, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0]
		if rt.ErrorMessage == nil || !strings.Contains(*rt.ErrorMessage, remedy) {
			t.Errorf("the refusal does not name the setting: %+v", rt)
		}
	}
	rt := c.Request(bt.MetadataRequest("orders"), 1).(*kmsg.MetadataResponse).Topics[0]
	bt.Want(t, "automatic creation", rt.ErrorCode, kerr.InvalidReplicationFactor.Code)
	bt.Eventually(t, "warnings at the start and at the refusal", func() bool { return strings.Count(b.Log(), remedy) == 2 })
}
