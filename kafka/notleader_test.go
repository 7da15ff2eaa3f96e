package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

func TestFollowerServesNoClient(t *testing.T) {
	n := newNetworkTest(t)
	h, host := n.handlerTest, n.s.node
	if _, err := host.Controller.RegisterBroker(t.Context(),
		cluster.RegisterBroker{ClusterID: host.Image().ClusterID, NodeID: 2, Time: time.Now()}); err != nil {
		t.Fatal(err)
	}
	topic := host.NewTopic("t")
	topic.Assignments, topic.Partitions, topic.ReplicationFactor = [][]int32{{2, testNode}}, -1, -1
	create := cluster.CreateTopics{Topics: []cluster.NewTopic{topic}}
	if results, err := host.CreateTopics(t.Context(), create, false); err != nil || host.Replica(topic.ID, 0) == nil {
		t.Fatalf("no replica here: %+v, %v", results, err)
	}

	produce := produceToNone(1)
	produce.Topics[0].Topic = "t"
	n.send(produce)
	produced := produce.ResponseKind().(*kmsg.ProduceResponse)
	if err := produced.ReadFrom(n.receive(1)[5:]); err != nil {
		t.Fatal(err)
	}
	equal(h, "Produce", produced.Topics[0].Partitions[0].ErrorCode, errcode.NotLeaderOrFollower)
	equal(h, "Fetch", n.fetch(fetchOften("t", 1, 0)).Topics[0].Partitions[0].ErrorCode, errcode.NotLeaderOrFollower)
	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t",
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{kmsg.NewListOffsetsRequestTopicPartition()}}}
	equal(h, "ListOffsets", ask[*kmsg.ListOffsetsResponse](h, 7, list).Topics[0].Partitions[0].ErrorCode, errcode.NotLeaderOrFollower)
}
