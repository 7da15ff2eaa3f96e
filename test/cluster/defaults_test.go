package cluster

import (
	"strings"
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

	// Node 3 returns to keep the quorum, but a throttle keeps it from catching up.
	o.cli(0, "config set brokers leader.replication.throttled.rate=1000")
	three.SetConfig("leader.replication.throttled.replicas", "*")
	chosen.SetConfig("leader.replication.throttled.replicas", "*")
	c.Node(3).Stop(t)
	for range 10 {
		three.Write(leader, strings.Repeat("a", 500_000))
		chosen.Write(leader, strings.Repeat("a", 500_000))
	}
	c.Node(3).Restart(t)
	c.Node(2).Stop(t)
	for _, p := range []lab.Partition{three, two, chosen} {
		p.AwaitISR(1)
	}
	two.Write(leader, "one copy of two")
	chosen.Write(leader, "one copy, where a minimum of 1 is set")
	bt.Require(t, "acks=all with one copy of three", three.Produce(leader, -1, "one copy"), error(kerr.NotEnoughReplicas))
}

func TestSettingTheMinimumThatABrokerDescribesKeepsTwoCopiesOfThree(t *testing.T) {
	t.Parallel()
	c := bt.StartCluster(t, 3, "default.replication.factor=1")
	o, topic := operated{t, c}, c.NewTopic(t, nil, []int32{1, 2, 3})
	described := bt.Dial(t, c.Node(1).Addr).DescribeConfigs(kmsg.ConfigResourceTypeBroker, "1", []string{"min.insync.replicas"})

	o.cli(0, "config set brokers min.insync.replicas="+*described.Configs[0].Value)
	bt.Eventually(t, "the setting applies", func() bool { return o.minISR(topic.Name) != "2 DEFAULT_CONFIG" })
	bt.Want(t, "the topic's minimum", o.minISR(topic.Name), "2 DYNAMIC_DEFAULT_BROKER_CONFIG")
}
