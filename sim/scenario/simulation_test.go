//go:build sim

package scenario

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/objstore/objstoretest"
	"millrace/sim/kernel"
	"millrace/sim/result"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// simulation is a lab on virtual time. Only one goroutine runs at a time, so its fields need no lock.
type simulation struct {
	*lab.Lab
	run        *bt.Simulation
	loads      []load
	admin      *kgo.Client
	controller *bt.Node // as last seen, or nil

	// durable means that every append is fsynced before it is acknowledged, so any hosts may lose power together.
	durable bool
	// flushesAlone says that a replica that is alone in sync fsyncs for acks=all by millrace.acks.fsync, and not by flush.messages=1.
	flushesAlone bool
	faults       []fault
	special      []fault // of the workload's object store or source, or of several directories; every seed has them all
	// busy holds the nodes whose process or disk a fault controls. The others must be running.
	busy map[*bt.Node]bool
	// begun and ended count the faults. No new one begins during a truce.
	begun, ended int
	truce        bool
	// weakened is set from a fault that loses a node's data until that node has caught up. No other may lose data meanwhile.
	weakened bool
	losses   int // how often weakened was set
	// unscrubbed is set while that loss is a flipped bit that has not been repaired yet.
	unscrubbed bool
	rotten     []model.ShardID // see rotEverywhere
	// latent is set by a loss that the cluster cannot be seen to have repaired. It keeps weakened set.
	latent     bool
	repairs    []func()      // what the operator does once no fault is left
	named      bool          // the nodes know each other by name
	lasting    bool          // a fault stays until the workloads have gone on
	allowance  time.Duration // see runFor
	framesDue  time.Duration // when the last of the late frames arrives
	awaited    *awaited      // nil unless a calm is timing an answer
	bucket     *objstoretest.Bucket
	complaints complaints
	census     intact.Census
	backups    map[*bt.Node]*disktest.Disk // snapshots of the running nodes from before the faults
}

func nodes(n int) func() int { return func() int { return n } }

// simulate runs body with a cluster that is not started yet. body must use s.t.
func simulate(t *testing.T, size func() int, body func(*simulation)) {
	bt.Simulate(t, func(t *testing.T, run *bt.Simulation) {
		run.Nodes = size()
		s := &simulation{Lab: &lab.Lab{Cluster: bt.NewCluster(t, run.Nodes), T: t}, run: run, busy: map[*bt.Node]bool{}}
		s.census.Dirs = func() []intact.Dir { return dataDirsOf(s.Nodes...) }
		s.Set("millrace.admin.write", "true")
		defer s.end()
		go s.watch()
		body(s)
	})
}

// runFor allows a test to take much virtual time.
func (s *simulation) runFor(span time.Duration) { s.allowance = span }

// command runs millrace on the clients' host.
func (s *simulation) command(args ...string) (string, error) {
	return bt.Command(s.run.Clients, args...)
}

// TestRandomFaults draws the size and settings of a cluster and a subset of the faults from the seed. It checks safety under
// the faults, liveness after them, and liveness while one more fault stays.
func TestRandomFaults(t *testing.T) {
	w := chooseWorkload(t)
	simulate(t, func() int { return drawSize(w.name) }, func(s *simulation) {
		s.run.Workload = w.name
		s.drawShape()
		s.drawSettings()
		s.drawThresholds()
		s.faults = s.survivable(slices.Concat(s.processFaults(), s.diskFaults(), s.networkFaults(), s.nameFaults(), s.operatorFaults(),
			s.scratchFaults(), refusalFaults(), s.volumeFaults(), s.corruptionFaults()))
		s.special = s.moveFaults()
		w.prepare(s)
		s.hearComplaints()
		s.watchCopies()
		s.start()
		s.openAdmin()
		s.calmBefore()
		w.start(s)
		s.awaitProgress()
		s.awaitInSync()
		s.takeBackups()
		go s.followController()

		s.phase("durability")
		bt.Pick(s.auditFlushInterval, s.auditFlushMessages)()
		stopAudits := s.startAudits()
		stopRetentionAudits := s.startRetentionAudits()
		s.phase("faults")
		s.injectFaults(s.faultTime())
		stopAudits()
		stopRetentionAudits()
		s.phase("recovery")
		s.recover()
		if healing := s.healingFaults(); len(healing) > 0 {
			s.phase("self-healing")
			s.outlast(healing[0])
			s.recover()
		} else if lasting := s.chosen(s.lastingFaults()); len(lasting) > 0 && (rand.IntN(3) == 0 || len(s.run.Faults) == 0) {
			s.phase("a lasting fault")
			s.outlast(bt.Pick(lasting...))
			s.recover()
		} else if solo := s.chosen(s.soloFaults()); len(solo) > 0 && (rand.IntN(3) == 0 || len(s.run.Faults) == 0) {
			s.phase("a solo fault")
			s.injectSolo(bt.Pick(solo...))
			s.recover()
		}
		s.phase("verification")
		s.compareForms()
		for _, l := range s.loads {
			l.verify()
		}
		s.calmAfter()
		s.injectCorruption()
		s.injectLastCopyFault()
		s.injectLostMarkers()
		if w.name == "log" {
			s.floodWithProducers()
		}
		s.judgeLosses()
		s.awaitIntact(s.Nodes...)
		s.awaitOnlyCopiesSetAside()
		if rand.IntN(3) == 0 {
			s.rush()
		}
		s.comeToRest()
	})
}

func (s *simulation) faultTime() time.Duration {
	return time.Duration(cmp.Or(bt.Number(s.T, "MILLRACE_SIM_SECONDS", 0), 30)) * time.Second
}

func (s *simulation) phase(name string) {
	s.T.Logf("%s: %s", time.Now().Format("15:04:05.000"), name)
}

func chooseWorkload(t *testing.T) workload {
	all, names := workloads(), result.Workloads()
	name := cmp.Or(os.Getenv("MILLRACE_SIM_WORKLOAD"), names[bt.Number(t, "MILLRACE_TEST_SEED", 1)%uint64(len(names))])
	i := slices.IndexFunc(all, func(w workload) bool { return w.name == name })
	if i < 0 {
		t.Fatalf("there is no workload %q; workload_test.go lists them", name)
	}
	return all[i]
}

func (s *simulation) openAdmin() {
	var err error
	s.admin, err = kgo.NewClient(kgo.SeedBrokers(s.Addrs()...), kgo.AlwaysRetryEOF(), kgo.RequestTimeoutOverhead(2*time.Second))
	s.Check(err)
}

// ask sends a request to one node, and returns nil if that does not answer.
func (s *simulation) ask(n *bt.Node, req kmsg.Request) kmsg.Response {
	ctx, cancel := context.WithTimeout(s.T.Context(), 2*lab.BeyondSession)
	defer cancel()
	resp, err := s.admin.SeedBrokers()[slices.Index(s.Nodes, n)].Request(ctx, req)
	if err != nil {
		return nil
	}
	return resp
}

// describe returns a topic's metadata, as soon as a node knows it.
func (s *simulation) describe(name string) (topic kmsg.MetadataResponseTopic) {
	s.Await("the topic exists", func() bool {
		resp, _ := s.ask(bt.Pick(s.Nodes...), bt.MetadataRequest(name)).(*kmsg.MetadataResponse)
		if resp != nil {
			topic = resp.Topics[0]
		}
		return len(topic.Partitions) > 0
	})
	return topic
}

// watch ends the run at the first anomaly, so that the merged log ends with it.
func (s *simulation) watch() {
	for ; !s.T.Failed(); time.Sleep(100 * time.Millisecond) {
		if kernel.Now() > s.faultTime()+s.allowance+10*bt.Patience {
			s.T.Error("the test waits for something that does not come")
		}
		s.checkAwaited()
		for _, w := range s.topics() {
			for kind, cases := range w.Found() {
				s.T.Errorf("%s: %s", kind, cases[0])
			}
		}
		for _, n := range s.Nodes {
			if s.faults != nil && s.admin != nil && !s.busy[n] && !n.Alive() {
				s.T.Errorf("node %d has exited: %s", n.ID, lastLine(n))
			}
		}
	}
	s.end()
}

func lastLine(n *bt.Node) string {
	tail := strings.TrimSpace(n.LogTail(2000))
	return tail[strings.LastIndexByte(tail, '\n')+1:]
}

func (s *simulation) end() {
	for _, w := range s.topics() {
		for what, n := range w.Counted() {
			s.run.Counts[what] += n
		}
	}
	if failure := recover(); failure != nil {
		panic(failure)
	}
	s.run.End()
}

func (s *simulation) topics() (all []*checker.Workload) {
	for _, l := range s.loads {
		all = append(all, l.topics...)
	}
	return all
}

func (s *simulation) awaitProgress() {
	for _, l := range s.loads {
		l.awaitProgress()
	}
}

func (s *simulation) awaitInSync() {
	for _, n := range s.Nodes {
		for began := time.Now(); s.lacks(n) != ""; time.Sleep(100 * time.Millisecond) {
			if time.Since(began) > bt.Patience {
				s.T.Fatalf("node %d has not caught up within %v: %s", n.ID, bt.Patience, s.lacks(n))
			}
		}
	}
}

// lacks returns "" once a node is in the ISR of all its partitions and the Raft group has its three voters, or else what is missing.
func (s *simulation) lacks(n *bt.Node) string {
	if !n.Ready() {
		return "it is not ready: " + lastLine(n)
	}
	metadata, _ := s.ask(n, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	if metadata == nil || len(metadata.Topics) == 0 {
		return "it does not answer Metadata"
	}
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, n.ID) && (p.Leader < 0 || !slices.Contains(p.ISR, n.ID)) {
				return fmt.Sprintf("topic %s has %+v", *topic.Topic, p)
			}
		}
	}
	if len(s.Nodes) == 1 {
		return ""
	}
	quorum, _ := s.ask(n, lab.QuorumRequest()).(*kmsg.DescribeQuorumResponse)
	if quorum == nil || len(quorum.Topics) != 1 || len(quorum.Topics[0].Partitions[0].CurrentVoters) != 3 {
		return fmt.Sprintf("the quorum is %+v", quorum)
	}
	return ""
}

// recover checks that the cluster and its clients go on once no fault is left.
func (s *simulation) recover() {
	s.heal()
	s.awaitProgress()
}

func (s *simulation) heal() {
	s.start()
	if s.repairs != nil { // A request that is late could undo a repair.
		time.Sleep(s.framesDue + time.Second - kernel.Now())
	}
	for _, repair := range s.repairs {
		repair()
	}
	s.repairs = nil
	s.Unaware.Clear()
	s.awaitInSync()
	s.judgeLosses()
	if s.unscrubbed {
		s.awaitIntact(s.Nodes...)
	}
	s.Await("the damage is repaired", func() bool { return !s.unscrubbed })
	s.noteHealed()
}
