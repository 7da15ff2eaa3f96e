package cluster

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestN62RollingUpgradeToPackedAppends(t *testing.T) {
	previous := os.Getenv("MILLRACE_TEST_PREVIOUS")
	if previous == "" {
		t.Skip("MILLRACE_TEST_PREVIOUS does not name a program of feature level 2")
	}
	o := operated{T: t, Cluster: brokertest.NewCluster(t, 3)}
	for _, n := range o.Nodes {
		n.Binary = previous
	}
	o.Start(t)
	roll := func(n *brokertest.Node) {
		n.Binary = ""
		n.Restart(t)
		o.awaitOutput("cluster status --json", `"healthy": true`)
	}
	const enable = "config set topic orders millrace.keep.compressed=true"
	o.cli(0, "topic create orders -p 6 -r 3 -c min.insync.replicas=2 -c compression.type=zstd")
	verify := o.load("orders")
	for _, n := range o.Nodes {
		o.cli(1, enable, "millrace.keep.compressed")
		n.Stop(t)
		roll(n)
	}
	o.cli(1, enable, "millrace cluster upgrade")
	o.cli(0, "cluster upgrade", "raised the feature level")
	o.cli(0, enable)
	for _, n := range o.Nodes {
		brokertest.Eventually(t, "packed appends that the old program refuses by name", func() bool {
			out, _ := exec.CommandContext(t.Context(), previous, "inspect", "--data-dir", n.DataDir).CombinedOutput()
			return strings.Count(string(out), "unknown body codec 4") >= 6
		})
		n.Kill(t)
		n.Binary = previous
		n.Spawn(t)
		o.is("the old program exits", n.AwaitExit(t), 1)
		t.Log(n.LogTail(600))
		roll(n)
	}
	verify()
}
