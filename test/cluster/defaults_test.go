package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// minISR returns the value and the source of a topic's min.insync.replicas, as node 1 describes them.
func (o operated) minISR(topic string) string {
	request := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"min.insync.replicas"}}}}
	described := o.Node(1).Request(o, request, 4).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0]
	return *described.Value + " " + described.Source.String()
}

func TestN190ThreeNodesAtTheirDefaultsRefuseAcksAllWithOneCopy(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3)
	c.Start(t)
	l := &lab.Lab{Cluster: c, T: t}
	leader := c.Node(1)
	three := lab.Partition{Lab: l, Topic: c.NewTopic(t, nil, []int32{1, 2, 3})}
	two := lab.Partition{Lab: l, Topic: c.NewTopic(t, nil, []int32{1, 2})}
	chosen := lab.Partition{Lab: l, Topic: c.NewTopic(t, lab.WithMinISR(1), []int32{1, 2, 3})}

	o := operated{t, c}
	described := []string{o.minISR(three.Topic.Name), o.minISR(two.Topic.Name), o.minISR(chosen.Topic.Name)}
	bt.RequireSlice(t, "min.insync.replicas", described, []string{"2 DEFAULT_CONFIG", "1 DEFAULT_CONFIG", "1 DYNAMIC_TOPIC_CONFIG"})

	c.Node(3).Stop(t)
	three.Write(leader, "two copies")
	c.Node(2).Stop(t)
	three.AwaitISR(1)
	bt.Require(t, "acks=all with one copy of three", three.Produce(leader, -1, "one copy"), error(kerr.NotEnoughReplicas))
	bt.Require(t, "acks=all with one copy of two", two.Produce(leader, -1, "one copy"), nil)
	bt.Require(t, "acks=all where a minimum of 1 is set", chosen.Produce(leader, -1, "one copy"), nil)
}
