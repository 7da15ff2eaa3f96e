package cluster

import (
	"os"
	"strings"
	"testing"

	"millrace/meta/cluster"
	bt "millrace/test/brokertest"
)

const floorStep = "`millrace cluster upgrade` first, or stop all nodes and then start them all with this release"

// programIn returns the program that an environment variable names, or skips the test.
func programIn(t *testing.T, variable string) string {
	program := os.Getenv(variable)
	if program == "" {
		t.Skip(variable + " does not name an earlier release: make test-upgrade-older")
	}
	return program
}

// olderCluster starts three nodes of a program, and returns a function that checks the records which they have acknowledged.
func olderCluster(t *testing.T, program string) (o operated, verify func()) {
	o = operated{t, bt.NewCluster(t, 3, "min.insync.replicas=2")}
	o.restartAs(program, o.Nodes...)
	topic := o.NewTopic(t, nil, []int32{1, 2, 3})
	o.fill(topic, 5, 1000)
	o.partition(topic, bt.InSync)
	_, want := o.try("consume " + topic.Name)
	o.is("the records are read", len(want) >= 5000, true)
	return o, func() {
		t.Helper()
		_, got := o.try("consume " + topic.Name)
		o.is("the records are the same", got == want, true)
	}
}

// restartAs stops all the nodes, and then starts them with a program.
func (o operated) restartAs(program string, nodes ...*bt.Node) {
	for _, n := range nodes {
		n.End()
	}
	for _, n := range nodes {
		n.Binary = program
		n.Spawn(o)
	}
	for _, n := range nodes {
		n.AwaitReady(o)
	}
}

// wantRefusedBesideOlderNodes upgrades one node, which must name the step and leave the level alone.
func (o operated) wantRefusedBesideOlderNodes(n *bt.Node) {
	level := o.featureLevel()
	n.Stop(o)
	n.Binary = ""
	n.Spawn(o)
	bt.Eventually(o, "the log names the step", func() bool { return strings.Contains(n.Log(), floorStep) })
	n.End()
	o.is("the level", o.featureLevel(), level)
}

func TestN62OlderClusterUpgradesOnlyAsAWhole(t *testing.T) {
	for _, variable := range []string{"MILLRACE_TEST_OLDEST", "MILLRACE_TEST_OLDER"} {
		t.Run(variable, func(t *testing.T) {
			older := programIn(t, variable)
			o, verify := olderCluster(t, older)
			n := o.Node(3)
			o.wantRefusedBesideOlderNodes(n)
			o.restartAs(older, n)
			o.awaitOutput("cluster status --json", `"healthy": true`)

			// A majority raises the level without the node that stays away.
			n.Stop(t)
			o.restartAs("", o.Others(n)...)
			o.is("the level", o.featureLevel(), cluster.LevelFloor)
			o.is("the raise is logged", strings.Contains(o.Node(1).Log()+o.Node(2).Log(), "feature level raised"), true)
			verify()

			o.restartAs("", n)
			o.awaitOutput("cluster status --json", `"healthy": true`)
			o.raiseLevel()
			verify()
		})
	}
}

func TestN62OlderLevelUnderTheLastRelease(t *testing.T) {
	older, released := programIn(t, "MILLRACE_TEST_OLDER"), lastRelease(t)
	unfinished := func(t *testing.T) (operated, func()) {
		o, verify := olderCluster(t, older)
		o.restartAs(released, o.Nodes...)
		return o, verify
	}

	t.Run("node by node", func(t *testing.T) {
		o, verify := unfinished(t)
		o.cli(0, "cluster upgrade --dry-run", floorStep)
		o.wantRefusedBesideOlderNodes(o.Node(3))
		o.restartAs(released, o.Node(3))
		o.awaitOutput("cluster status --json", `"healthy": true`)

		// The node misses the raise, so it starts with a stored level below the floor.
		o.Node(3).Stop(t)
		o.cli(0, "cluster upgrade", "raised the feature level", "compression.type", "millrace.compress.after.ms=-1")
		o.restartAs("", o.Node(3))
		o.awaitOutput("cluster status --json", `"healthy": true`)
		verify()
	})
	t.Run("as a whole and back", func(t *testing.T) {
		o, verify := unfinished(t)
		for _, program := range []string{"", released} {
			o.restartAs(program, o.Nodes...)
			o.awaitOutput("cluster status --json", `"healthy": true`)
			o.is("the level", o.featureLevel(), cluster.LevelFloor)
			verify()
		}
	})
}
