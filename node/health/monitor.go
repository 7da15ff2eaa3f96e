package health

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/health/verdict"
	"millrace/node/replica"
	"millrace/node/replication"
	"millrace/node/rpc"
	"millrace/node/work"
)

// Options holds the dependencies of a Monitor. All but Raft are required.
type Options struct {
	NodeID int32
	Config config.Cluster
	Stores []*engine.Store // The first one is beside the Raft log.
	Raft   *meta.Node
	Image  func() *cluster.Image
	RPC    *rpc.Endpoint
	Work   *work.Scheduler
	Logger *slog.Logger

	StateApart bool // The first of Stores has no shards.
}

// Monitor watches one node. It is safe for concurrent use.
type Monitor struct {
	o       Options
	stall   replica.Stall
	began   time.Time
	ctx     context.Context
	stop    context.CancelFunc
	workers sync.WaitGroup
	probes  sync.WaitGroup
	report  atomic.Pointer[Report]
	leased  func() bool // set by Join

	mu          sync.Mutex
	disks       []*disk
	replication *replication.Replicator // nil until Join, and on a single broker
	starved     func() bool             // see WatchRequests; nil until then
	asking      bool                    // a survey of the peers is in progress
	linksUntil  time.Duration           // when the verdict in links expires
	links       []int32                 // see replication.Evacuation
	clocks      []Clock
	draft       Report // reused, so that a healthy node allocates nothing

	controllerLink verdict.ControllerLink
	ended          []Finding // those that are over, until their subjects prove healthy
}

// New starts to watch the disks. Until Join, their stalls are only reported.
func New(o Options) *Monitor {
	m := &Monitor{o: o, stall: replica.Stall(o.Config.StallMax()), began: time.Now()}
	m.ctx, m.stop = context.WithCancel(context.Background())
	for _, s := range o.Stores {
		m.disks = append(m.disks, &disk{Disk: verdict.Disk{Stall: m.stall}, store: s, meter: engine.NewDelayMeter(s)})
	}
	m.report.Store(new(Report))
	m.sample()
	m.workers.Go(m.run)
	return m
}

func (m *Monitor) run() {
	ticker := time.NewTicker(verdict.SampleEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			m.sample()
		case <-m.ctx.Done():
			return
		}
	}
}

// Join makes a member of a cluster compare itself with its peers, and answer them. leased reports whether it has a controller.
func (m *Monitor) Join(r *replication.Replicator, session cluster.Session, leased func() bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replication, m.leased = r, leased
	pingQuery.Answer(m.o.RPC, answerPing)
	checkQuery.Answer(m.o.RPC, m.answerCheck)
	findingsQuery.Answer(m.o.RPC, func(context.Context, struct{}) ([]string, error) { return m.Report().Texts(), nil })
	hearsayQuery.Answer(m.o.RPC, m.answerHearsay)
	controllerQuery.Answer(m.o.RPC, m.answerController)
	m.workers.Go(m.compareClocks)
	m.workers.Go(func() { m.watchController(session) })
}

// WatchRequests tells the monitor how to find out whether clients wait for the memory budget of requests.
func (m *Monitor) WatchRequests(starved func() bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.starved = starved
}

// Close stops the monitor. It waits for probes, so call it before the stores are closed.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.stop()
	m.mu.Unlock()
	m.workers.Wait()
	m.probes.Wait()
}

// forRecords leaves the first of disks out if it is for the cluster state alone.
func forRecords[T any](disks []T, stateApart bool) []T {
	if stateApart {
		return disks[1:]
	}
	return disks
}

func (m *Monitor) now() time.Duration { return time.Since(m.began) }

func (m *Monitor) sample() {
	m.mu.Lock()
	defer m.mu.Unlock()
	stalled, stuckReads := false, 0
	for _, d := range m.disks {
		m.observeLocked(d)
		m.watchRefusalsLocked(d)
		stalled = stalled || d.Stalled
		if d.delay.Read > 0 {
			stuckReads += d.store.ReadsInProgress()
		}
	}
	m.o.Work.Replace(stuckReads)
	m.separateRingsLocked()
	if r := m.replication; r != nil && m.o.Config.StallFailover && !m.asking {
		if allStalled := r.Stalls().AllStalled > 0; stalled || allStalled {
			m.asking = true
			m.workers.Go(func() { m.compare(allStalled) })
		}
	}
	m.actLocked()
}

// compare asks the peers whether they share this node's stall.
func (m *Monitor) compare(links bool) {
	reaches, peers := m.survey(links)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asking = false
	for _, d := range m.disks {
		m.observeLocked(d) // The disk may have recovered while the peers were asked, and theirs with it.
		if d.Stalled {
			d.alternatives = d.Compare(peers)
		}
	}
	if better := verdict.BetterConnected(reaches, peers); links && better != nil {
		m.links, m.linksUntil = better, m.now()+m.stall.Probation()
	}
	m.actLocked()
}

// actLocked applies the verdicts, and publishes them.
func (m *Monitor) actLocked() {
	if m.now() > m.linksUntil {
		m.links = nil
	}
	var e *replication.Evacuation
	if m.links != nil {
		e = &replication.Evacuation{Links: m.links}
	}
	for _, d := range m.disks {
		m.answerWaitingLocked(d)
		if !d.Evacuated {
			continue
		}
		if e == nil {
			e = new(replication.Evacuation)
		}
		if e.Dirs == nil {
			e.Dirs = map[*engine.Store][]int32{}
		}
		e.Dirs[d.store] = d.alternatives
	}
	if m.replication != nil {
		m.replication.Evacuate(e)
	}
	m.publishLocked()
}
