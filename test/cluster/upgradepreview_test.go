package cluster

import (
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestN62LastReleaseTakesPartInPreviews(t *testing.T) {
	released := lastRelease(t)
	c := brokertest.NewCluster(t, 3)
	old, upgraded := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		n.Binary = released
	}
	c.Start(t)
	upgraded.Stop(t)
	upgraded.Binary = ""
	upgraded.Restart(t)

	// Each release leads one partition, and each one's page asks both.
	topic := c.NewTopic(t, nil, []int32{old.ID}, []int32{upgraded.ID})
	for p, n := range []*brokertest.Node{old, upgraded} {
		n.AwaitPartition(t, topic, int32(p), brokertest.InSync)
		brokertest.Dial(t, n.Addr).MustProduce(topic, int32(p), brokertest.Numbered(0, 10))
	}
	type preview struct {
		Records  int64
		Complete bool
	}
	f := func(asked *brokertest.Node, want preview, parameters ...string) {
		t.Helper()
		var got preview
		asked.AdminJSON(t, "topic/deletion", &got, append(parameters, "name", topic.Name)...)
		brokertest.Want(t, strings.Join(parameters, " "), got, want)
	}
	for _, asked := range []*brokertest.Node{old, upgraded} {
		f(asked, preview{Records: 20, Complete: true}, "config", "retention.bytes", "value", "0")
		f(asked, preview{Complete: true}, "config", "retention.bytes", "value", "1000000")
		f(asked, preview{Records: 20, Complete: true}, "config", "cleanup.policy", "value", "compact")
		f(asked, preview{Records: 6, Complete: true}, "before", "3")
	}
}
