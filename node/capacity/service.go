package capacity

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
	"millrace/node/rpc"
	"millrace/perf/forecast"
)

// reportQuery asks for a node's report.
const reportQuery rpc.Query[Detail, *forecast.Report] = "capacity.report"

// Detail says how much a report is to have.
type Detail struct {
	Topics bool `json:"topics"`
}

// A report costs time in proportion to the number of replicas. These are the multiples of that time for which one is reused.
const (
	routineReuse = 200
	askedReuse   = 10
	// reuseMax keeps a report fresh on a saturated host, where all takes long.
	reuseMax = time.Minute
)

// Options holds the dependencies of a Service. All are required.
type Options struct {
	Config    *config.Broker
	Clustered bool
	Dirs      *datadir.Set
	RPC       *rpc.Endpoint
	Image     func() *cluster.Image
	StoreUp   func() bool // Whether the object store takes uploads. It must not block.
}

// Service is one node's part in the forecast. It is safe for concurrent use.
type Service struct {
	o       Options
	latest  atomic.Pointer[forecast.Report]
	stop    context.CancelFunc
	running sync.WaitGroup

	inherited atomic.Pointer[map[string]int64] // The space that the active segments had at the start, by path.

	mu       sync.Mutex
	tracker  forecast.Tracker
	reported time.Time
	took     time.Duration
}

// New returns a service that samples until Close.
func New(o Options) *Service {
	ctx, stop := context.WithCancel(context.Background())
	s := &Service{o: o, stop: stop}
	s.latest.Store(&forecast.Report{})
	reportQuery.Answer(o.RPC, func(_ context.Context, detail Detail) (*forecast.Report, error) { return s.report(detail), nil })
	s.running.Go(func() { s.measureInherited(ctx) })
	s.running.Go(func() { s.run(ctx) })
	return s
}

// Close ends the sampling.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
}

func (s *Service) run(ctx context.Context) {
	began := time.Now()
	for pause := time.Duration(0); sleep.For(ctx, pause); pause = forecast.SampleSeconds * time.Second {
		s.mu.Lock()
		s.tracker.Observe(time.Since(began).Seconds(), s.readDisks(false /* allSegments */))
		s.refreshLocked(routineReuse)
		s.mu.Unlock()
	}
}

func (s *Service) refreshLocked(reuse time.Duration) {
	began := time.Now()
	if began.Sub(s.reported) < min(reuse*s.took, reuseMax) {
		return
	}
	s.latest.Store(s.tracker.Report(s.o.Config.NodeID, s.readDisks(true /* allSegments */)))
	s.reported = time.Now()
	s.took = s.reported.Sub(began)
}

// Disks returns this node's disks as of some seconds ago, or a minute with very many partitions. The caller must not change them.
// It does not block.
func (s *Service) Disks() []forecast.Disk { return s.latest.Load().Disks }

func (s *Service) report(detail Detail) *forecast.Report {
	s.mu.Lock()
	s.refreshLocked(askedReuse)
	s.mu.Unlock()

	r := *s.latest.Load()
	if !detail.Topics {
		r.Topics = nil
	}
	return &r
}

// Survey sums the reports of this node and of the unfenced ones that answer before ctx ends.
func (s *Service) Survey(ctx context.Context, detail Detail) *forecast.Cluster {
	var mu sync.Mutex
	var asking sync.WaitGroup
	reports := map[int32]*forecast.Report{}
	for _, b := range s.o.Image().Brokers() {
		if !s.o.Clustered || b.Fenced || b.NodeID == s.o.Config.NodeID {
			continue
		}
		asking.Go(func() {
			if r, err := reportQuery.Ask(ctx, s.o.RPC, b.NodeID, detail); err == nil && r != nil {
				mu.Lock()
				defer mu.Unlock()
				reports[b.NodeID] = r
			}
		})
	}

	own := s.report(detail)
	asking.Wait()
	reports[s.o.Config.NodeID] = own
	return forecast.Combine(reports)
}
