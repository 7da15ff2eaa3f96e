package cluster

import (
	"encoding/json"
	"os"
	"testing"

	"millrace/meta/cluster"
	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestN62RollingUpgradeFromTheLastRelease(t *testing.T) {
	released := lastRelease(t)
	t.Run("plain", func(t *testing.T) { upgradeNodeByNode(t, released) })
	t.Run("TLS", func(t *testing.T) {
		secret := t.TempDir() + "/secret"
		brokertest.Want(t, "secret", os.WriteFile(secret, []byte("the secret of this test"), 0o600), nil)
		upgradeNodeByNode(t, released, "millrace.cluster.secret.file="+secret)
	})
}

// lastRelease returns the program of the last release, whose highest level is cluster.LevelFloor, or skips the test.
func lastRelease(t *testing.T) string {
	program := os.Getenv("MILLRACE_TEST_RELEASED")
	if program == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	return program
}

// upgradeNodeByNode upgrades three nodes of a release under load, one of which goes back in between, and then raises the level.
func upgradeNodeByNode(t *testing.T, released string, settings ...string) {
	t.Setenv("GOMAXPROCS", "8") // several links to each leader
	o := operated{t, brokertest.NewCluster(t, 3, settings...)}
	for _, n := range o.Nodes {
		n.Binary = released
	}
	o.Start(t)
	o.cli(0, "topic create orders -p 12 -r 3 -c min.insync.replicas=2")
	verify := o.load("orders")
	roll := func(binary string, n *brokertest.Node) {
		n.Stop(t)
		n.Binary = binary
		n.Restart(t)
		o.awaitOutput("cluster status --json", `"healthy": true`)
		for _, replicas := range [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} { // each node leads the two others
			o.fill(o.NewTopic(t, map[string]string{"min.insync.replicas": "3"}, replicas), 5, 500_000)
		}
		o.cli(0, "topic elect --all")
	}
	roll("", o.Node(1))
	roll("", o.Node(2))
	roll(released, o.Node(1))
	roll("", o.Node(3))
	roll("", o.Node(1))
	o.cli(0, "topic create plain -r 3")
	o.is("the default of min.insync.replicas", o.minISR("plain"), "2 DEFAULT_CONFIG")
	o.upgradeFromRelease()
	verify()
}

// featureLevel returns the level that the cluster runs at.
func (o operated) featureLevel() cluster.Level {
	var status struct {
		Level cluster.Level `json:"level"`
	}
	_, out := o.try("cluster status --json")
	o.is("status", json.Unmarshal([]byte(out), &status), nil)
	o.is("the status has a feature level", status.Level > 0, true)
	return status.Level
}

// raiseLevel ends a rolling upgrade. The release that was replaced may have had the highest level already.
func (o operated) raiseLevel() {
	if o.featureLevel() < cluster.LevelMax {
		o.cli(0, "cluster upgrade", "raised the feature level")
	} else {
		o.cli(0, "cluster upgrade", "no running node supports")
	}
}

// upgradeFromRelease raises the feature level and checks transactions while each node restarts.
func (o operated) upgradeFromRelease() {
	o.raiseLevel()
	d := checker.StartLedger((&lab.Lab{Cluster: o.Cluster, T: o.T}))
	defer d.Close()
	for _, n := range o.Nodes {
		d.AwaitCommits()
		n.Stop(o)
		n.Restart(o)
		d.AwaitInSync()
	}
	d.AwaitCommits()
	d.StopProducing()
	d.Verify()
	o.Log(d.Counted())
}
