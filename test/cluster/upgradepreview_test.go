package cluster

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestN62LastReleaseTakesPartInPreviews(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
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
	f(old, preview{Records: 20}, "config", "retention.bytes", "value", "0")
	f(old, preview{}, "config", "retention.bytes", "value", "1000000")
	f(old, preview{Records: 6}, "before", "3")
	f(upgraded, preview{Records: 20}, "config", "retention.bytes", "value", "0")
	f(upgraded, preview{Records: 10}, "config", "cleanup.policy", "value", "compact")
	f(upgraded, preview{Records: 6, Complete: true}, "before", "3")

	binary, err := brokertest.Binary()
	brokertest.Want(t, "binary", err, nil)
	out, err := exec.Command(binary, "topic", "alter", topic.Name, "-c", "cleanup.policy=compact", "--dry-run", "--broker", old.Addr).Output()
	if err != nil || !strings.Contains(string(out), "Not all was examined") || strings.Contains(string(out), "no record") {
		t.Errorf("the dry run prints %q: %v", out, err)
	}
}
