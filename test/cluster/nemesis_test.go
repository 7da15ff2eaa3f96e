package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// TestSmoke is the only cluster test in `make test`: clients continue without the controller, and nothing is lost.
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

// fullRunMin is the smallest MILLRACE_TEST_TIME at which the nemesis does a full run, as it also does for explicitly chosen
// faults. Shorter runs are for CI, which can afford neither the check of client pauses nor rounds that take minutes.
const fullRunMin = 2 * time.Minute

// TestNemesis injects every kind of fault once in random order, or does so repeatedly for MILLRACE_TEST_TIME. It stays
// within what replication 3 with min.insync.replicas=2 promises: only one node at a time loses data. The seed fixes the
// faults and their durations, but not the scheduling of processes.
func TestNemesis(t *testing.T) {
	inLab(t, int(brokertest.Number(t, "MILLRACE_TEST_NODES", 3)), func(l *lab) {
		if len(l.Nodes) < 3 {
			t.Fatal("the nemesis needs at least 3 nodes")
		}
		m, limit := newNemesis(l), brokertest.TimeLimit(t)
		m.full = limit >= fullRunMin || os.Getenv("MILLRACE_TEST_FAULTS") != ""
		m.prepare()
		l.start()
		defer m.summarize()
		if limit > 0 {
			m.deadline = time.Now().Add(limit)
		}
		for m.rounds == 0 || time.Now().Before(m.deadline) {
			m.shift()
		}
	})
}

type nemesis struct {
	*lab
	random   *rand.Rand
	faults   []nemesisFault
	full     bool      // see fullRunMin
	deadline time.Time // zero: one round
	repairs  []func()  // deferred repairs, run once no fault is active

	load         *workload
	transactions *transactionLoad
	shares       *shareLoad
	tiered       *tieredLoad
	removing     []*workload
	clients      *realClients // or nil
	pauses       *pauses

	rounds, injected int
	kinds, counts    map[string]int // counts of faults by kind, and of workload operations
}

func newNemesis(l *lab) *nemesis {
	seed := brokertest.Number(l.t, "MILLRACE_TEST_SEED", uint64(rand.Uint32()))
	l.t.Logf("repeat with MILLRACE_TEST_SEED=%d", seed)
	return &nemesis{lab: l, random: rand.New(rand.NewPCG(seed, 0)), pauses: newPauses(), kinds: map[string]int{}, counts: map[string]int{}}
}

// prepare chooses the faults and sets the nodes up for them.
func (m *nemesis) prepare() {
	m.allowShortSessions()
	m.addStore()
	m.allowShortLocks()
	disks := m.addDisks()
	faults := slices.Concat(m.processFaults(), m.fileFaults(), m.oldCopyFaults(), m.networkFaults(), m.diskFaults(disks))
	m.set("log.cleaner.backoff.ms", "2000")
	if m.full {
		m.postpone = m.pauses.complain
		m.set("log.retention.check.interval.ms", "500")
		m.set("log.cleaner.backoff.ms", "5000")
		faults = slices.Concat(faults, m.firewallFaults(), m.slowLinkFaults(),
			m.nameFaults(), m.volumeFaults(disks), m.cloneFaults(), m.operatorFaults())
	}
	m.choose(faults)
}

func (m *nemesis) choose(faults []nemesisFault) {
	chosen := regexp.MustCompile(os.Getenv("MILLRACE_TEST_FAULTS"))
	m.faults = slices.DeleteFunc(faults, func(f nemesisFault) bool { return !chosen.MatchString(f.name) })
	if len(m.faults) == 0 {
		m.t.Fatal("MILLRACE_TEST_FAULTS matches no fault")
	}
}

// shift runs rounds for up to an hour with one set of real clients, after which their topic has to be deleted to free space.
func (m *nemesis) shift() {
	if m.full {
		m.clients = m.startRealClients(m.pauses)
	}
	if m.clients != nil {
		defer m.clients.close()
	}
	m.round()
	for end := time.Now().Add(time.Hour); time.Now().Before(m.deadline) && time.Now().Before(end); {
		m.round()
	}
	if m.clients != nil {
		m.retire(m.clients.workload)
		m.pauses.forgetClients()
	}
}

// round runs one round with its own topics and histories, which limits the memory and disk use of a long run.
func (m *nemesis) round() {
	m.load = m.startWorkload()
	with := tiered
	if m.rounds%2 == 1 {
		with = maps.Clone
	}
	m.removing = []*workload{m.startCompacted(with)}
	if m.full {
		m.removing = append(m.removing, m.startTrimmed(with))
	}
	own := append([]*workload{m.load}, m.removing...)
	m.transactions = m.startTransactions()
	defer m.transactions.close()
	m.shares = m.startShares()
	defer m.shares.close()
	m.tiered = m.startTiered()
	defer m.tiered.close()
	for _, w := range own {
		defer w.close()
	}
	for _, w := range own {
		w.awaitProgress()
		w.awaitInSync()
	}
	m.shares.awaitRecovery()
	for _, n := range m.Nodes {
		m.copyRunning(n, backupOf(n))
	}
	for _, fault := range m.shuffled() {
		if m.deadline.IsZero() || time.Now().Before(m.deadline) {
			names, undone := m.step(fault), time.Now()
			m.awaitRecovery(fault.scope == losesData)
			m.judgePauses(names, undone)
		}
	}
	m.transactions.verify()
	m.shares.verify()
	m.tiered.verify()
	for _, w := range own {
		m.retire(w)
	}
	for _, w := range slices.Concat(m.transactions.workloads(), m.shares.workloads(), m.tiered.workloads()) {
		m.discard(w)
	}
	for _, n := range m.Nodes {
		n.CheckLog(m.t)
		if m.t.Failed() {
			m.t.FailNow()
		}
		m.check(os.Truncate(n.DataDir+".log", 0))
	}
	m.rounds++
}

// shuffled returns the faults of a round in random order. The old-copy fault comes last: by then the tombstones that the copy
// lacks are deleted and records have been evicted, and no later data loss on the node hides the records that it resurrects.
func (m *nemesis) shuffled() []nemesisFault {
	var first, last []nemesisFault
	for _, i := range m.random.Perm(len(m.faults)) {
		if fault := m.faults[i]; fault.name == oldCopy {
			last = append(last, fault)
		} else {
			first = append(first, fault)
		}
	}
	return append(first, last...)
}

func (m *nemesis) workloads() []*workload {
	all := slices.Concat([]*workload{m.load}, m.removing, m.transactions.workloads(), m.shares.workloads(), m.tiered.workloads())
	if m.clients != nil {
		all = append(all, m.clients.workload)
	}
	return all
}

// retire verifies a workload and deletes its topic.
func (m *nemesis) retire(w *workload) {
	w.verify()
	m.discard(w)
}

func (m *nemesis) discard(w *workload) {
	w.close()
	for what, count := range w.counts {
		m.counts[what] += count
	}
	m.await("the topic is deleted", func() bool {
		const unknownTopic = 3
		code := m.Nodes[0].Request(m.t, brokertest.DeleteTopicsRequest(w.topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
		return code == 0 || code == unknownTopic
	})
}

// step injects a fault, often overlapping with a second one at another node, and undoes it. It returns the names of both.
func (m *nemesis) step(fault nemesisFault) (names []string) {
	faults := []nemesisFault{fault}
	// Only a fault that outlasts the limit can show that clients get around it.
	lasting := m.clients != nil && masked(fault.name) && m.random.IntN(2) == 0
	second := m.faults[m.random.IntN(len(m.faults))]
	if second.scope == keepsData && fault.scope != wholeCluster && len(m.Nodes) > 1 && !lasting {
		faults = slices.Insert(faults, m.random.IntN(2), second)
	}
	controller := m.Controller(m.t, m.Nodes[0])
	m.t.Log("the controller is node", controller.ID)
	victims := append(m.Others(controller), controller)
	order := m.random.Perm(len(victims))
	var undo []func()
	for i, f := range faults {
		n, hold := victims[order[i]], m.duration(f.typical)
		if lasting {
			hold = lastingFault
		}
		undo = slices.Insert(undo, m.random.IntN(i+1), m.inject(f, n, hold))
		names = append(names, f.name)
		time.Sleep(hold)
	}
	for _, f := range undo {
		f()
		time.Sleep(time.Duration(m.random.IntN(300)) * time.Millisecond)
	}
	return names
}

func (m *nemesis) inject(f nemesisFault, n *brokertest.Node, hold time.Duration) (undo func()) {
	m.t.Logf("%s %s: node %d for %v", time.Now().Format("15:04:05.000"), f.name, n.ID, hold)
	m.injected++
	m.kinds[f.name]++
	return f.inject(n)
}

// electPreferred keeps the node that was spared longest from leading everything. It also adds planned handovers to the mix.
func (m *nemesis) electPreferred() { m.Nodes[0].Request(m.t, kmsg.NewPtrElectLeadersRequest(), 2) }

// duration returns a random fault duration, often short enough to end in the middle of a failover. After the first round it may
// be very long.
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
	for _, repair := range m.repairs {
		repair()
	}
	m.repairs = nil
	for _, n := range m.Nodes {
		if !n.Alive() {
			m.t.Fatalf("node %d ended by itself", n.ID)
		}
	}
	m.start()
	for _, w := range m.workloads() {
		w.awaitInSync()
	}
	inSync := time.Since(began)
	if dataLost { // damage is found only by reading, and must be repaired before the next node loses data
		for p, end := range m.load.mark().ends {
			for _, id := range m.load.replicas[p] {
				m.load.readReplica(m.Node(id), p, end)
			}
		}
		m.load.awaitInSync()
	}
	m.electPreferred()
	for _, w := range append([]*workload{m.load}, m.removing...) {
		w.awaitProgress()
	}
	m.transactions.ledger.awaitCommits()
	m.shares.awaitRecovery()
	m.unaware.Clear()
	m.t.Logf("  in sync after %v, checked after %v", inSync.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}

// judgePauses checks the client pauses. If one was too long it saves the nodes' logs, which the end of the round empties.
func (m *nemesis) judgePauses(faults []string, undone time.Time) {
	if m.clients == nil {
		return
	}
	m.clients.awaitProgress()
	longest, tooLong := m.pauses.judge(faults, undone, time.Now())
	m.t.Log("  pauses:", longest)
	for _, complaint := range tooLong {
		m.t.Log("  TOO LONG:", complaint)
	}
	if dir := os.Getenv("MILLRACE_TEST_LOGS"); dir != "" && len(tooLong) > 0 {
		for _, n := range m.Nodes {
			m.check(os.WriteFile(filepath.Join(dir, fmt.Sprintf("round%d-%d.log", m.rounds+1, n.ID)), []byte(n.Log()), 0o644))
		}
	}
}

func (m *nemesis) summarize() {
	m.t.Logf("%d faults in %d rounds: %v", m.injected, m.rounds, m.kinds)
	for _, what := range slices.Sorted(maps.Keys(m.counts)) {
		m.t.Logf("%d %s", m.counts[what], what)
	}
	m.pauses.conclude(m.t)
}
