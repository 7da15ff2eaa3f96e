//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/hotpath"
	"millrace/meta/config"
	"millrace/sim/complaint"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

const (
	rushTime = 20 * time.Second
	// smallHeapBytes is the memory limit of a broker in a cgroup of 512 MiB.
	smallHeapBytes = (512 << 20) / 10 * 7
)

// rush is a phase without faults, in which heavy clients ask one node for more than its links or disks can do. The bystanders beside them
// must be served as well as those links and disks allow (docs/overload.md). It runs in a calm, so nothing else explains a wait.
type rush struct {
	*simulation
	front  *bt.Node   // leads the topics, and has all clients but those of the coordinators
	others []*bt.Node // in the order in which they get replicas
	limits limits

	crowded []*crowdedTopic
	replay  replayLoad

	began    time.Duration
	conns    []*bt.Conn
	running  sync.WaitGroup
	waiters  []*waiter
	findings []string
}

// waiter keeps the longest wait of a client.
type waiter struct {
	what           string
	bound, longest time.Duration
	since          time.Duration // when the longest began
}

// unbounded is the bound of a client that waits behind a backlog of its own partition.
const unbounded = bt.Patience

// TestRush is a rush alone, in a cluster with the settings of a seed.
func TestRush(t *testing.T) {
	simulate(t, func() int { return drawSize("log") }, func(s *simulation) {
		s.run.Workload = "log"
		s.drawShape()
		s.drawSettings()
		s.drawThresholds()
		s.hearComplaints()
		s.complaints.Clients = true
		s.start()
		s.openAdmin()
		s.NewTopic(s.T, nil, idsOf(s.Nodes[:1]))
		s.rush()
	})
}

func (s *simulation) rush() {
	s.phase("a rush")
	s.noteFault("rush", complaint.AllNodes)
	nodes := shuffled(s.Nodes)
	r := &rush{simulation: s, front: nodes[0], others: nodes[1:]}
	r.draw()
	r.restart()
	kernel.SetCalm(true)

	clients := slices.Concat(r.prepareCrowded(), r.prepareReplays(), r.prepareBystanders())
	lift := r.limits.impose(r)
	r.began = kernel.Now()
	for _, run := range clients {
		r.running.Go(run)
	}
	time.Sleep(rushTime)
	r.judgeHeavyWork()
	lift()
	r.running.Wait()

	r.report()
	r.end()
	kernel.SetCalm(false)
	s.run.Counts["rushes"]++
}

// draw chooses the heavy work, and limits that are too low for it.
func (r *rush) draw() {
	r.limits = drawLimits()
	floods, replays := true, true
	if rand.IntN(4) > 0 {
		floods = rand.IntN(3) > 0
		replays = !floods
	}

	if floods {
		r.drawCrowded()
	}
	if replays {
		r.drawReplays()
	}
	r.limits.count(r)
	bt.Note("rush at node %d: %+v; replays: %+v", r.front.ID, r.limits, r.replay)
}

// restart gives the nodes the settings of the rush. Lowered thresholds would hide a rule that only real sizes set off.
func (r *rush) restart() {
	r.reserve(needsAllNodes, nil)
	defer r.release(needsAllNodes, nil)
	smallHeap := rand.IntN(2) == 0
	for _, n := range r.Nodes {
		n.Settings["millrace.mqtt.listeners"] = checker.MQTTAddr(n)
		delete(n.Settings, scrubPeriod) // That of the seeds would read each flood several times.
		if smallHeap {
			n.Settings[config.MemoryLimit] = fmt.Sprint(smallHeapBytes)
			delete(n.Settings, config.BudgetChunks)
			delete(n.Settings, config.BudgetCache)
		}
		if r.limits.realThresholds {
			n.Thresholds, n.FixedStores = hotpath.Defaults(), true
		}

		n.Stop(r.T)
		r.start()
		r.awaitInSync()
	}
}

// newTopic makes a topic that the front leads.
func (r *rush) newTopic(partitions, replicas int, configs map[string]string) bt.Topic {
	ids := idsOf(slices.Concat([]*bt.Node{r.front}, r.others[:replicas-1]))
	return r.NewTopic(r.T, configs, slices.Repeat([][]int32{ids}, partitions)...)
}

func (r *rush) drawReplicas() int { return min(bt.Pick(1, 2, 3, 3), len(r.Nodes)) }

func (r *rush) dial() *bt.Conn {
	conn := bt.Dial(r.T, r.front.Addr)
	r.conns = append(r.conns, conn)
	return conn
}

func (r *rush) lasts() bool { return kernel.Now() < r.began+rushTime }

// find notes what is wrong. The rush goes on, so that its report has all that a fault does to the clients.
func (r *rush) find(format string, args ...any) {
	finding := fmt.Sprintf(format, args...)
	if !slices.Contains(r.findings, finding) {
		bt.Note("rush: %s", finding)
		r.findings = append(r.findings, finding)
	}
}

// succeeds reports whether a client has got no error.
func (r *rush) succeeds(who string, code int16) bool {
	if code != bt.ErrNone {
		r.find("%s got the error %d", who, code)
	}
	return code == bt.ErrNone
}

func (r *rush) newWaiter(what string, bound time.Duration) *waiter {
	w := &waiter{what: what, bound: min(bound, unbounded)}
	r.waiters = append(r.waiters, w)
	return w
}

// served notes the end of a wait.
func (w *waiter) served(since time.Duration) {
	if waited := kernel.Now() - since; waited > w.longest {
		w.longest, w.since = waited, since
	}
}

func (r *rush) report() {
	for _, w := range r.waiters {
		bt.Note("rush: %s waited %v of %v, from %v on", w.what, w.longest, w.bound, w.since)
		if w.longest > w.bound {
			r.find("%s waited %v, and the links and disks explain %v", w.what, w.longest.Round(time.Millisecond), w.bound.Round(time.Millisecond))
		}
	}
	if len(r.findings) > 0 {
		r.T.Fatalf("in a rush, %s", strings.Join(r.findings, "; "))
	}
}

// end deletes the topics that have a move, which would otherwise go on.
func (r *rush) end() {
	for _, conn := range r.conns {
		conn.NetConn.Close()
	}
	for _, t := range r.crowded {
		r.Await("a crowded topic is deleted", func() bool { return r.deleteTopic(kmsg.DeleteTopicsRequestTopic{TopicID: t.ID}) })
	}
}
