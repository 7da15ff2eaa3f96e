package clustertest

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/broker/brokertest"
)

// TestSmoke is the one cluster test of `make test`: clients go on without the controller, and nothing is lost.
func TestSmoke(t *testing.T) {
	t.Parallel()
	l := &lab{Cluster: brokertest.NewCluster(t, 3, "group.initial.rebalance.delay.ms=0"), t: t}
	l.start()
	w := l.startWorkload()
	defer w.close()
	w.awaitProgress()
	w.awaitInSync()
	l.Controller(t, l.Nodes[0]).Kill(t)
	w.awaitProgress()
	l.start()
	w.verify()
}

// TestNemesis injects every kind of fault once in random order, or does so repeatedly for MILLRACE_TEST_TIME. It stays
// within what replication 3 with min.insync.replicas=2 promises: only one node at a time loses data. The seed fixes the
// faults and their durations, but not the scheduling of processes.
func TestNemesis(t *testing.T) {
	inLab(t, int(brokertest.Number(t, "MILLRACE_TEST_NODES", 3)), func(l *lab) {
		if len(l.Nodes) < 3 {
			t.Fatal("the nemesis needs at least 3 nodes")
		}
		m := newNemesis(l)
		m.choose(slices.Concat(m.processFaults(), m.fileFaults(), m.networkFaults(), m.diskFaults(), m.clockFaults()))
		l.set("group.initial.rebalance.delay.ms", "0")
		l.start()
		if limit := brokertest.TimeLimit(t); limit > 0 {
			m.deadline = time.Now().Add(limit)
		}
		for m.rounds == 0 || time.Now().Before(m.deadline) {
			m.round()
		}
		t.Logf("%d faults in %d rounds", m.injected, m.rounds)
	})
}

type nemesis struct {
	*lab
	random   *rand.Rand
	faults   []nemesisFault
	deadline time.Time // zero: one round
	load     *workload

	rounds, injected int
}

func newNemesis(l *lab) *nemesis {
	seed := brokertest.Number(l.t, "MILLRACE_TEST_SEED", uint64(rand.Uint32()))
	l.t.Logf("repeat with MILLRACE_TEST_SEED=%d", seed)
	return &nemesis{lab: l, random: rand.New(rand.NewPCG(seed, 0))}
}

func (m *nemesis) choose(faults []nemesisFault) {
	chosen := regexp.MustCompile(os.Getenv("MILLRACE_TEST_FAULTS"))
	if m.faults = slices.DeleteFunc(faults, func(f nemesisFault) bool { return !chosen.MatchString(f.name) }); len(m.faults) == 0 {
		m.t.Fatal("MILLRACE_TEST_FAULTS matches no fault")
	}
}

// round has a topic and a history of its own, which bounds the memory and disk of a long run.
func (m *nemesis) round() {
	m.load = m.startWorkload()
	defer m.load.close()
	m.load.awaitProgress()
	m.load.awaitInSync()
	for _, i := range m.random.Perm(len(m.faults)) {
		if m.deadline.IsZero() || time.Now().Before(m.deadline) {
			m.step(m.faults[i])
			m.awaitRecovery(m.faults[i].scope == losesData)
		}
	}
	m.load.verify()
	m.await("the topic is deleted", func() bool {
		const unknownTopic = 3
		code := m.Nodes[0].Request(m.t, brokertest.DeleteTopicsRequest(m.load.topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
		return code == 0 || code == unknownTopic
	})
	for _, n := range m.Nodes {
		if n.CheckLog(m.t); m.t.Failed() {
			m.t.FailNow()
		}
		m.check(os.Truncate(n.DataDir+".log", 0))
	}
	m.rounds++
}

// step injects a fault, often overlapping with a second one at another node, and undoes it.
func (m *nemesis) step(fault nemesisFault) {
	faults := []nemesisFault{fault}
	if second := m.faults[m.random.IntN(len(m.faults))]; second.scope == keepsData && fault.scope != wholeCluster && len(m.Nodes) > 1 {
		faults = slices.Insert(faults, m.random.IntN(2), second)
	}
	controller := m.Controller(m.t, m.Nodes[0])
	victims := append(m.Others(controller), controller)
	order := m.random.Perm(len(victims))
	var undo []func()
	for i, f := range faults {
		n, hold := victims[order[i]], m.duration(f.typical)
		m.t.Logf("%s %s: node %d for %v (controller %d)", time.Now().Format("15:04:05.000"), f.name, n.ID, hold, controller.ID)
		undo = slices.Insert(undo, m.random.IntN(i+1), f.inject(n))
		m.injected++
		time.Sleep(hold)
	}
	for _, f := range undo {
		f()
		time.Sleep(time.Duration(m.random.IntN(300)) * time.Millisecond)
	}
}

// duration is often short enough to end a fault in the middle of a failover. After the first round it may be very long.
func (m *nemesis) duration(typical time.Duration) time.Duration {
	factor := 0.8 + 0.4*m.random.Float64()
	switch dice := m.random.IntN(20); {
	case dice < 8:
		factor = m.random.Float64() * m.random.Float64()
	case dice == 8 && m.rounds > 0:
		factor = 1 + 6.5*m.random.Float64()
	}
	return time.Duration(factor * float64(typical)).Round(time.Millisecond)
}

func (m *nemesis) awaitRecovery(dataLost bool) {
	began := time.Now()
	m.load.failOnAnomaly()
	for _, n := range m.Nodes {
		if !n.Alive() {
			m.t.Fatalf("node %d ended by itself", n.ID)
		}
	}
	m.start()
	m.load.awaitInSync()
	inSync := time.Since(began)
	if dataLost { // damage is found only by reading, and must be repaired before the next node loses data
		for p, end := range m.load.mark().ends {
			for _, id := range m.load.replicas[p] {
				m.load.readReplica(m.Node(id), p, end)
			}
		}
		m.load.awaitInSync()
	}
	// Without this, the node that was spared longest would lead everything. It also adds planned handovers to the mix.
	m.Nodes[0].Request(m.t, kmsg.NewPtrElectLeadersRequest(), 2)
	m.load.awaitProgress()
	m.t.Logf("  in sync after %v, checked after %v", inSync.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}
