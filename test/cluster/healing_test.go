package cluster

import (
	"os"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestN145LostNodeIsReplacedAndANewOneFilled(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	o := operated{t, bt.NewCluster(t, 5, "millrace.self.healing.enable=true", "millrace.self.healing.delay.ms=5000")}
	for i, rack := range strings.Split("a,b,c,a,b", ",") {
		o.Nodes[i].Settings["broker.rack"] = rack
	}
	o.Start(t)
	m := checker.StartMoving(&lab.Lab{Cluster: o.Cluster, T: t}, 12, 1000)
	m.AwaitWrites(24)

	lost := o.Node(4)
	lost.Kill(t)
	added := o.NewNode()
	added.Settings["broker.rack"] = "a"
	added.Restart(t)

	m.AwaitRedundancy(lost)
	bt.Eventually(t, "the new node has its share", func() bool { return m.On(added) >= 6 })
	m.AwaitRedundancy(lost)
	m.AwaitWrites(24)
	m.Verify()
	o.awaitOutput("cluster status", "The replicas of node 4 have been replaced.")
}

// healingLab is five nodes in racks a, b, c, a and b, with two disks each.
type healingLab struct {
	*lab.Lab
	second map[int32]*lab.Disk // The first has the cluster state.
}

func runHealing(t *testing.T, test func(healingLab)) {
	bt.Long(t)
	lab.Run(t, 5, func(l *lab.Lab) {
		h := healingLab{Lab: l, second: map[int32]*lab.Disk{}}
		for i, n := range l.Nodes {
			first, second := l.NewDisk(), l.NewDisk()
			l.Need(first != nil && second != nil)
			h.second[n.ID] = second
			n.Settings["log.dirs"] = first.DataDir + "," + second.DataDir
			n.Settings["log.segment.bytes"] = "1048576"
			n.Settings["broker.rack"] = "abcab"[i : i+1]
			n.Settings["millrace.self.healing.enable"] = "true"
			n.Settings["millrace.self.healing.delay.ms"] = "8000"
		}
		test(h)
	})
}

func (h healingLab) startLoad() *checker.Moving {
	m := checker.StartMoving(h.Lab, 12, 1000)
	m.AwaitWrites(24)
	return m
}

// spoilEmptyDisk starts the cluster and its load, and turns the second disk of node 1 read-only while it is empty and unnoticed.
func (h healingLab) spoilEmptyDisk() *checker.Moving {
	h.StartAll()
	conn := bt.Dial(h.T, h.Node(1).Addr)
	bt.RequireCode(h.T, "setting the cordon", conn.AlterBroker("1", "cordoned.log.dirs", &h.second[1].DataDir), bt.ErrNone)
	m := h.startLoad()
	bt.RequireCode(h.T, "ending the cordon", conn.AlterBroker("1", "cordoned.log.dirs", nil), bt.ErrNone)
	turnReadOnly(h.second[1])
	return m
}

func wantHealed(m *checker.Moving, without ...*bt.Node) {
	m.T.Helper()
	m.AwaitRedundancy(without...)
	m.AwaitWrites(24)
	m.Verify()
}

func TestN173FailedDiskOfARunningNodeIsHealed(t *testing.T) {
	runHealing(t, func(h healingLab) {
		h.StartAll()
		m := h.startLoad()
		before := m.On(h.Node(4))
		h.second[4].Fail()
		h.Await("node 4 loses replicas", func() bool { return m.On(h.Node(4)) < before })
		wantHealed(m)
		bt.Require(t, "whether the other disk has kept its replicas", m.On(h.Node(4)) > 0, true)
	})
}

func TestN174HealingAvoidsAReadOnlyDisk(t *testing.T) {
	runHealing(t, func(h healingLab) {
		m := h.spoilEmptyDisk()
		h.Node(4).Kill(t)
		wantHealed(m, h.Node(4))
	})
}

func TestN174RemovalAvoidsAReadOnlyDisk(t *testing.T) {
	runHealing(t, func(h healingLab) {
		for _, n := range h.Nodes {
			delete(n.Settings, "millrace.self.healing.enable")
		}
		m := h.spoilEmptyDisk()
		h.Node(4).Stop(t)
		o := operated{t, h.Cluster}
		o.awaitOutput("cluster status", "Node 4 is fenced")
		o.cli(0, "cluster remove 4", "removed node 4")
		wantHealed(m, h.Node(4))
		o.cli(0, "cluster pins", "0 partitions pinned")
	})
}

func TestN175CrashLoopIsHealed(t *testing.T) {
	runHealing(t, func(h healingLab) {
		h.StartAll()
		m := h.startLoad()
		m.CrashUntilReplaced(h.Node(4), 2*time.Second)
		wantHealed(m, h.Node(4))
	})
}

func TestN175DeadNodeIsHealedDuringARollingRestart(t *testing.T) {
	runHealing(t, func(h healingLab) {
		h.StartAll()
		m := h.startLoad()
		m.RollUntilReplaced(h.Node(4), 3*time.Second)
		wantHealed(m, h.Node(4))
	})
}

func TestN62LastReleaseUpgradesDuringARepair(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	o := operated{t, bt.NewCluster(t, 5)}
	for i, n := range o.Nodes {
		n.Binary = released
		n.Settings["broker.rack"] = "abcab"[i : i+1]
	}
	o.Start(t)
	o.cli(0, "config set brokers millrace.self.healing.enable=true millrace.self.healing.delay.ms=3000 millrace.self.healing.throttled.rate=1")
	m := checker.StartMoving(&lab.Lab{Cluster: o.Cluster, T: t}, 12, 1000)
	m.AwaitWrites(120)

	lost := o.Node(4)
	lost.Stop(t)
	o.awaitOutput("cluster status", "2 moves running")
	o.cli(0, "config set brokers millrace.self.healing.delay.ms=86400000") // The new release must not wait again.
	for _, n := range o.Others(lost) {
		n.Stop(t)
		n.Binary = ""
		n.Restart(t)
		m.AwaitWrites(24)
	}

	o.cli(0, "config delete brokers millrace.self.healing.throttled.rate")
	wantHealed(m, lost)
	o.cli(0, "cluster remove 4", "removed node 4")
	o.raiseLevel()
}

func TestN177OnlyAssignmentsPinAndPinsCanBeLifted(t *testing.T) {
	o := operate(t, "min.insync.replicas=1")
	topic := o.NewTopic(t, nil, []int32{1, 2}, []int32{1, 2})
	o.cli(0, "topic create planned -p 3 -r 1")
	o.cli(0, "topic alter planned -r 2")
	o.cli(0, "cluster balance --execute")
	o.cli(0, "cluster pins", topic.Name, "[0 1]", "2 partitions pinned")
	o.cli(0, "cluster pins planned --lift", "lifted 0 pins")
	o.cli(1, "cluster pins missing", "missing")

	o.cli(0, "cluster pins --lift --json", `"lifted": true`, topic.Name)
	o.awaitOutput("cluster pins", "0 partitions pinned")

	o.cli(0, "config set brokers millrace.self.healing.enable=true")
	o.awaitOutput("cluster balance --cancel", "millrace.self.healing.enable=false")
}
