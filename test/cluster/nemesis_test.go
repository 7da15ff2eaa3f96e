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
	"millrace/test/checker"
	"millrace/test/lab"
)

// TestSmoke is the only cluster test in `make test`: clients continue without the controller, and nothing is lost.
func TestSmoke(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: brokertest.NewCluster(t, 3, "group.initial.rebalance.delay.ms=0"), T: t}
	l.StartAll()
	w := checker.StartLog(l)
	defer w.Close()
	w.AwaitProgress()
	w.AwaitInSync()
	l.Controller(t, l.Nodes[0]).Kill(t)
	w.AwaitProgress()
	l.StartAll()
	w.Verify()
}

// fullRunMin is the smallest MILLRACE_TEST_TIME at which the nemesis does a full run, as it also does for explicitly chosen
// faults. Shorter runs are for CI, which can afford neither the check of client pauses nor rounds that take minutes.
const fullRunMin = 2 * time.Minute

// TestNemesis injects every kind of fault once in random order, or does so repeatedly for MILLRACE_TEST_TIME. It stays
// within what replication 3 with min.insync.replicas=2 promises: only one node at a time loses data. The seed fixes the
// faults and their durations, but not the scheduling of processes.
func TestNemesis(t *testing.T) {
	lab.Run(t, int(brokertest.Number(t, "MILLRACE_TEST_NODES", 3)), func(l *lab.Lab) {
		if len(l.Nodes) < 3 {
			t.Fatal("the nemesis needs at least 3 nodes")
		}
		m, limit := newNemesis(l), brokertest.TimeLimit(t)
		m.full = limit >= fullRunMin || os.Getenv("MILLRACE_TEST_FAULTS") != ""
		m.prepare()
		l.StartAll()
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
	*lab.Lab
	random   *rand.Rand
	faults   []nemesisFault
	full     bool      // see fullRunMin
	deadline time.Time // zero: one round
	repairs  []func()  // deferred repairs, run once no fault is active

	load         *checker.Workload
	transactions *checker.TransactionLoad
	shares       *checker.ShareLoad
	tiered       *checker.TieredLoad
	removing     []*checker.Workload
	clients      *realClients // or nil
	pauses       *pauses

	rounds, injected int
	kinds, counts    map[string]int // counts of faults by kind, and of workload operations
}

func newNemesis(l *lab.Lab) *nemesis {
	seed := brokertest.Number(l.T, "MILLRACE_TEST_SEED", uint64(rand.Uint32()))
	l.T.Logf("repeat with MILLRACE_TEST_SEED=%d", seed)
	return &nemesis{Lab: l, random: rand.New(rand.NewPCG(seed, 0)), pauses: newPauses(), kinds: map[string]int{}, counts: map[string]int{}}
}

// prepare chooses the faults and sets the nodes up for them.
func (m *nemesis) prepare() {
	checker.AllowShortSessions(m.Lab)
	checker.AddStore(m.Lab)
	checker.AllowShortLocks(m.Lab)
	disks := m.addDisks()
	faults := slices.Concat(m.processFaults(), m.fileFaults(), m.oldCopyFaults(), m.networkFaults(), m.diskFaults(disks))
	m.Set("log.cleaner.backoff.ms", "2000")
	if m.full {
		m.Postpone = m.pauses.complain
		m.Set("log.retention.check.interval.ms", "500")
		m.Set("log.cleaner.backoff.ms", "5000")
		faults = slices.Concat(faults, m.firewallFaults(), m.slowLinkFaults(),
			m.nameFaults(), m.volumeFaults(disks), m.cloneFaults(), m.operatorFaults())
	}
	m.choose(faults)
}

func (m *nemesis) choose(faults []nemesisFault) {
	chosen := regexp.MustCompile(os.Getenv("MILLRACE_TEST_FAULTS"))
	m.faults = slices.DeleteFunc(faults, func(f nemesisFault) bool { return !chosen.MatchString(f.name) })
	if len(m.faults) == 0 {
		m.T.Fatal("MILLRACE_TEST_FAULTS matches no fault")
	}
}

// shift runs rounds for up to an hour with one set of real clients, after which their topic has to be deleted to free space.
func (m *nemesis) shift() {
	if m.full {
		m.clients = startRealClients(m.Lab, m.pauses)
	}
	if m.clients != nil {
		defer m.clients.Close()
	}
	m.round()
	for end := time.Now().Add(time.Hour); time.Now().Before(m.deadline) && time.Now().Before(end); {
		m.round()
	}
	if m.clients != nil {
		m.retire(m.clients.Workload)
		m.pauses.forgetClients()
	}
}

// round runs one round with its own topics and histories, which limits the memory and disk use of a long run.
func (m *nemesis) round() {
	m.load = checker.StartLog(m.Lab)
	with := checker.Tiered
	if m.rounds%2 == 1 {
		with = maps.Clone
	}
	m.removing = []*checker.Workload{checker.StartCompacted(m.Lab, with)}
	if m.full {
		m.removing = append(m.removing, checker.StartTrimmed(m.Lab, with))
	}
	own := append([]*checker.Workload{m.load}, m.removing...)
	m.transactions = checker.StartTransactions(m.Lab)
	defer m.transactions.Close()
	m.shares = checker.StartShares(m.Lab)
	defer m.shares.Close()
	m.tiered = checker.StartTiered(m.Lab)
	defer m.tiered.Close()
	for _, w := range own {
		defer w.Close()
	}
	for _, w := range own {
		w.AwaitProgress()
		w.AwaitInSync()
	}
	m.shares.AwaitRecovery()
	for _, n := range m.Nodes {
		copyRunning(m.Lab, n, backupOf(n))
	}
	for _, fault := range m.shuffled() {
		if m.deadline.IsZero() || time.Now().Before(m.deadline) {
			names, undone := m.step(fault), time.Now()
			m.awaitRecovery(fault.scope == losesData)
			m.judgePauses(names, undone)
		}
	}
	m.transactions.Verify()
	m.shares.Verify()
	m.tiered.Verify()
	for _, w := range own {
		m.retire(w)
	}
	for _, w := range slices.Concat(m.transactions.Workloads(), m.shares.Workloads(), m.tiered.Workloads()) {
		m.discard(w)
	}
	for _, n := range m.Nodes {
		n.CheckLog(m.T)
		if m.T.Failed() {
			m.T.FailNow()
		}
		m.Check(os.Truncate(n.DataDir+".log", 0))
	}
	m.rounds++
}

// shuffled returns the faults of a round in random order. The old-copy fault comes last: by then the tombstones that the copy
// lacks are deleted and records have been evicted, and no later data loss on the node hides the records that it resurrects.
func (m *nemesis) shuffled() []nemesisFault {
	var first, last []nemesisFault
	for _, i := range m.random.Perm(len(m.faults)) {
		if fault := m.faults[i]; fault.name == lab.OldCopy {
			last = append(last, fault)
		} else {
			first = append(first, fault)
		}
	}
	return append(first, last...)
}

func (m *nemesis) workloads() []*checker.Workload {
	all := slices.Concat([]*checker.Workload{m.load}, m.removing, m.transactions.Workloads(), m.shares.Workloads(), m.tiered.Workloads())
	if m.clients != nil {
		all = append(all, m.clients.Workload)
	}
	return all
}

// retire verifies a workload and deletes its topic.
func (m *nemesis) retire(w *checker.Workload) {
	w.Verify()
	m.discard(w)
}

func (m *nemesis) discard(w *checker.Workload) {
	w.Close()
	for what, count := range w.Counts {
		m.counts[what] += count
	}
	m.Await("the topic is deleted", func() bool {
		const unknownTopic = 3
		code := m.Nodes[0].Request(m.T, brokertest.DeleteTopicsRequest(w.Topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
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
	controller := m.Controller(m.T, m.Nodes[0])
	m.T.Log("the controller is node", controller.ID)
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
	m.T.Logf("%s %s: node %d for %v", time.Now().Format("15:04:05.000"), f.name, n.ID, hold)
	m.injected++
	m.kinds[f.name]++
	return f.inject(n)
}

// electPreferred keeps the node that was spared longest from leading everything. It also adds planned handovers to the mix.
func (m *nemesis) electPreferred() { m.Nodes[0].Request(m.T, kmsg.NewPtrElectLeadersRequest(), 2) }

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
	m.load.FailOnAnomaly()
	for _, repair := range m.repairs {
		repair()
	}
	m.repairs = nil
	for _, n := range m.Nodes {
		if !n.Alive() {
			m.T.Fatalf("node %d ended by itself", n.ID)
		}
	}
	m.StartAll()
	for _, w := range m.workloads() {
		w.AwaitInSync()
	}
	inSync := time.Since(began)
	if dataLost { // damage is found only by reading, and must be repaired before the next node loses data
		for p, end := range m.load.Mark().Ends {
			for _, id := range m.load.Replicas[p] {
				m.load.ReadReplica(m.Node(id), p, end)
			}
		}
		m.load.AwaitInSync()
	}
	m.electPreferred()
	for _, w := range append([]*checker.Workload{m.load}, m.removing...) {
		w.AwaitProgress()
	}
	m.transactions.Ledger.AwaitCommits()
	m.shares.AwaitRecovery()
	m.Unaware.Clear()
	m.T.Logf("  in sync after %v, checked after %v", inSync.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}

// judgePauses checks the client pauses. If one was too long it saves the nodes' logs, which the end of the round empties.
func (m *nemesis) judgePauses(faults []string, undone time.Time) {
	if m.clients == nil {
		return
	}
	m.clients.awaitProgress()
	longest, tooLong := m.pauses.judge(faults, undone, time.Now())
	m.T.Log("  pauses:", longest)
	for _, complaint := range tooLong {
		m.T.Log("  TOO LONG:", complaint)
	}
	if dir := os.Getenv("MILLRACE_TEST_LOGS"); dir != "" && len(tooLong) > 0 {
		for _, n := range m.Nodes {
			m.Check(os.WriteFile(filepath.Join(dir, fmt.Sprintf("round%d-%d.log", m.rounds+1, n.ID)), []byte(n.Log()), 0o644))
		}
	}
}

func (m *nemesis) summarize() {
	m.T.Logf("%d faults in %d rounds: %v", m.injected, m.rounds, m.kinds)
	for _, what := range slices.Sorted(maps.Keys(m.counts)) {
		m.T.Logf("%d %s", m.counts[what], what)
	}
	m.pauses.conclude(m.T)
}
