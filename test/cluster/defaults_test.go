package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN190ThreeNodesAtTheirDefaultsRefuseAcksAllWithOneCopy(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3)
	c.Start(t)
	l := &lab.Lab{Cluster: c, T: t}
	leader := c.Node(1)
	three := lab.Partition{Lab: l, Topic: c.NewTopic(t, nil, []int32{1, 2, 3})}
	two := lab.Partition{Lab: l, Topic: c.NewTopic(t, nil, []int32{1, 2})}
	chosen := lab.Partition{Lab: l, Topic: c.NewTopic(t, lab.WithMinISR(1), []int32{1, 2, 3})}

	request := &kmsg.DescribeConfigsRequest{}
	for _, p := range []lab.Partition{three, two, chosen} {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.Topic.Name, ConfigNames: []string{"min.insync.replicas"}})
	}
	var described []string
	for _, r := range leader.Request(t, request, 4).(*kmsg.DescribeConfigsResponse).Resources {
		described = append(described, *r.Configs[0].Value+" "+r.Configs[0].Source.String())
	}
	bt.RequireSlice(t, "min.insync.replicas", described, []string{"2 DEFAULT_CONFIG", "1 DEFAULT_CONFIG", "1 DYNAMIC_TOPIC_CONFIG"})

	c.Node(3).Stop(t)
	three.Write(leader, "two copies")
	c.Node(2).Stop(t)
	three.AwaitISR(1)
	bt.Require(t, "acks=all with one copy of three", three.Produce(leader, -1, "one copy"), error(kerr.NotEnoughReplicas))
	bt.Require(t, "acks=all with one copy of two", two.Produce(leader, -1, "one copy"), nil)
	bt.Require(t, "acks=all where a minimum of 1 is set", chosen.Produce(leader, -1, "one copy"), nil)
}
