package cluster

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/netio/peer"
	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	linkSecret = "millrace.cluster.secret=the-secret-of-this-test"

	unencryptedBytes = "millrace_replication_unencrypted_bytes_total"
	crossRackBytes   = "millrace_replication_cross_rack_bytes_total"
	wireBytes        = "millrace_replication_cross_rack_wire_bytes_total"
)

// effect returns a figure of a node that grows while a setting of its links has an effect, and only then.
type effect func(operated, *brokertest.Node) float64

func (o operated) unencrypted(n *brokertest.Node) float64 { return n.Metric(o, unencryptedBytes) }

// saved returns the bytes that compression has saved, or would have on a host with CPU to spare. Frames between its readings count too.
func (o operated) saved(n *brokertest.Node) float64 {
	wire := n.Metric(o, wireBytes)
	return n.Metric(o, crossRackBytes) - wire + n.Metric(o, `millrace_replication_compression_skipped_bytes_total{reason="no_cpu"}`)
}

// grows replicates 500 kB of one letter from one node to another, and returns by how much a figure of the leader has grown.
func (o operated) grows(figure effect, leader, follower int32) float64 {
	before := figure(o, o.Node(leader))
	o.fill(o.NewTopic(o, map[string]string{"min.insync.replicas": "2"}, []int32{leader, follower}), 5, 100_000)
	return figure(o, o.Node(leader)) - before
}

func TestReplicationIsPlainBetweenNodesThatBothAllowIt(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 3, linkSecret)}
	o.Node(1).Settings["millrace.replication.encryption"] = "false"
	o.Node(2).Settings["millrace.replication.encryption"] = "false"
	o.Start(t)

	o.is("plain bytes to a node that encrypts", o.grows(operated.unencrypted, 1, 3), 0.0)
	o.is("plain bytes from a node that encrypts", o.grows(operated.unencrypted, 3, 1), 0.0)
	o.is("the records between the other two are plain", o.grows(operated.unencrypted, 1, 2) > 300_000, true)

	o.awaitOutput("cluster status --json", `"healthy": true`)
	o.cli(0, "cluster status", "Replication between the nodes [1 2] is not encrypted")

	binary, err := brokertest.Binary()
	o.is("build", err, nil)
	// The exit code depends on the host.
	out, _ := exec.CommandContext(t.Context(), binary, "doctor", "--data-dir", t.TempDir(), "--cluster", o.Node(3).PeerAddr,
		"--set", linkSecret, "--json").CombinedOutput()
	if !strings.Contains(string(out), "can read and forge records") {
		t.Errorf("doctor says: %s", out)
	}
}

func TestReplicationIsCompressedBetweenRacks(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 3, linkSecret, "millrace.replication.compression=zstd")}
	for i, rack := range []string{"a", "b", "a"} {
		o.Nodes[i].Settings["broker.rack"] = rack
	}
	o.Start(t)

	o.is("bytes are saved within a rack", o.grows(operated.saved, 1, 3) > 100_000, false)
	o.is("bytes are saved between racks", o.grows(operated.saved, 1, 2) > 300_000, true)
	o.is("the leader's memory", o.Node(1).Metric(t, `millrace_budget_bytes{budget="compression"}`) >= peer.CompressorBytes, true)
}

func TestLinkSettingsUnderAnUpgradeAndKills(t *testing.T) {
	older := os.Getenv("MILLRACE_TEST_RELEASED")
	if older == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-links")
	}
	plain := map[string]string{"millrace.replication.encryption": "false"}
	compressed := map[string]string{"millrace.replication.compression": "zstd"}
	both := maps.Clone(plain)
	maps.Copy(both, compressed)

	t.Run("plain", func(t *testing.T) { upgradeAndKill(t, older, plain, operated.unencrypted) })
	t.Run("compressed", func(t *testing.T) { upgradeAndKill(t, older, compressed, operated.saved) })
	t.Run("both", func(t *testing.T) { upgradeAndKill(t, older, both, operated.unencrypted, operated.saved) })
}

// upgradeAndKill gives five nodes this program and the settings, one by one, and then kills each and all, under the checkers' load.
// The effects must show between two nodes that have the settings.
func upgradeAndKill(t *testing.T, older string, settings map[string]string, effects ...effect) {
	o := operated{t, brokertest.NewCluster(t, 5, linkSecret, "min.insync.replicas=2", "group.initial.rebalance.delay.ms=0")}
	for _, n := range o.Nodes {
		n.Binary = older
		n.Settings["broker.rack"] = fmt.Sprint("zone-", n.ID%3)
	}
	l := &lab.Lab{Cluster: o.Cluster, T: t}
	l.StartAll()
	w := checker.StartLog(l)
	w.AwaitProgress()

	for _, n := range o.Nodes {
		n.Stop(t)
		n.Binary = ""
		maps.Copy(n.Settings, settings)
		n.Restart(t)
		w.AwaitInSync()
		w.AwaitProgress()
	}

	for _, n := range o.Nodes {
		n.Kill(t)
		w.AwaitProgress()
		n.Restart(t)
		w.AwaitInSync()
	}
	for _, n := range o.Nodes {
		n.Kill(t)
	}
	o.Start(t)
	w.AwaitInSync()
	w.AwaitProgress()

	for _, figure := range effects {
		o.is("an effect between two upgraded nodes", o.grows(figure, 1, 2) > 300_000, true)
	}
	w.Verify()
}
