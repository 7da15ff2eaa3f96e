package cluster

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const (
	linkSecret = "millrace.cluster.secret=the-secret-of-this-test"

	unencryptedBytes = "millrace_replication_unencrypted_bytes_total"
)

// grows replicates 500 kB of one letter from one node to another, and returns by how much a metric of the leader has grown.
func (o operated) grows(metric string, leader, follower int32) float64 {
	before := o.Node(leader).Metric(o, metric)
	o.fill(o.NewTopic(o, map[string]string{"min.insync.replicas": "2"}, []int32{leader, follower}), 5, 100_000)
	return o.Node(leader).Metric(o, metric) - before
}

func TestReplicationIsPlainBetweenNodesThatBothAllowIt(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 3, linkSecret)}
	o.Node(1).Settings["millrace.replication.encryption"] = "false"
	o.Node(2).Settings["millrace.replication.encryption"] = "false"
	o.Start(t)

	o.is("plain bytes to a node that encrypts", o.grows(unencryptedBytes, 1, 3), 0.0)
	o.is("plain bytes from a node that encrypts", o.grows(unencryptedBytes, 3, 1), 0.0)
	o.is("the records between the other two are plain", o.grows(unencryptedBytes, 1, 2) > 300_000, true)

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

func TestLinkSettingsUnderAnUpgradeAndKills(t *testing.T) {
	older := os.Getenv("MILLRACE_TEST_BEFORE_LINKS")
	if older == "" {
		t.Skip("MILLRACE_TEST_BEFORE_LINKS does not name the program of 0.7.0: make test-links")
	}
	t.Run("plain", func(t *testing.T) {
		upgradeAndKill(t, older, map[string]string{"millrace.replication.encryption": "false"}, unencryptedBytes)
	})
}

// upgradeAndKill gives five nodes this program and the settings, one by one, and then kills each, under the checkers' load. The
// metrics must grow between two nodes that have the settings, and only there.
func upgradeAndKill(t *testing.T, older string, settings map[string]string, metrics ...string) {
	o := operated{t, brokertest.NewCluster(t, 5, linkSecret, "min.insync.replicas=2", "group.initial.rebalance.delay.ms=0")}
	for _, n := range o.Nodes {
		n.Binary = older
		n.Settings["broker.rack"] = fmt.Sprint("zone-", n.ID%3)
	}
	l := &lab.Lab{Cluster: o.Cluster, T: t}
	l.StartAll()
	w := checker.StartLog(l)
	w.AwaitProgress()

	for i, n := range o.Nodes {
		n.Stop(t)
		n.Binary = ""
		maps.Copy(n.Settings, settings)
		n.Restart(t)
		w.AwaitInSync()
		w.AwaitProgress()
		if i == 0 { // All its followers are of the older release.
			for _, metric := range metrics {
				o.is(metric+" toward the older release", o.grows(metric, 1, 2), 0.0)
			}
		}
	}

	for i, n := range o.Nodes {
		n.Kill(t)
		w.AwaitProgress()
		n.Restart(t)
		w.AwaitInSync()
		t.Logf("%d nodes were killed", i+1)
	}
	for _, n := range o.Nodes {
		n.Kill(t)
	}
	o.Start(t)
	w.AwaitInSync()
	w.AwaitProgress()

	for _, metric := range metrics {
		o.is(metric+" grows", o.grows(metric, 1, 2) > 0, true)
	}
	w.Verify()
}
