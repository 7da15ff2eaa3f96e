package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"millrace/perf/diagnosis"
	"millrace/perf/proc"
)

// A measurement runs one part of a workload, which is one Settings: a warm-up, and then the measured time, which its timeline cuts
// into intervals. Its gate tells the workers when the warm-up is over and when to stop, and each worker counts its work in a tally. A
// time in an int64 is in nanoseconds on the run's clock.

// Invariants of a measurement:
//
//   - Counts and CPU times are differences between two snapshots, the first of which is taken after the warm-up.
//   - A latency counts only if its request was sent or due after the first snapshot; see gate.measures.
//   - The first error of a worker cancels all others, and run returns only after every worker has.
//   - Only the goroutine of run touches the timeline. Workers report through their tallies.

const (
	sampleEvery   = 100 * time.Millisecond
	progressEvery = 500 * time.Millisecond
	// stallMax is how long a run may go without any response before it fails.
	stallMax = 30 * time.Second
)

// worker drives one connection. run returns when the gate closes, the work is finished or ctx is done.
type worker interface {
	run(ctx context.Context) error
	counters() *tally
}

func (t *tally) counters() *tally { return t }

// measurement runs the workers of one part and computes its figures.
type measurement struct {
	runner    *runner
	gate      *gate
	warmup    time.Duration
	duration  time.Duration // The measured time, or 0 to run until the workers end, as at the gate's byte limit.
	producers []worker
	readers   []worker
	// neighbours produce alongside the producers. Their bytes are counted, but their latency is not.
	neighbours []worker
	// afterProducing, if not nil, is called once all producers have returned with everything acknowledged, before waiting for the
	// readers and before reading the broker's usage.
	afterProducing func(ctx context.Context) error
	// readersEndPart makes the part end with its readers, not with its producers. The readers then start after the warm-up.
	readersEndPart bool
	// prelude, if not nil, runs from the end of the warm-up. The duration counts from the end of the interval in which it returns.
	prelude func(ctx context.Context) error
	// realClients is set for real clients, whose progress shows only in records because they repeat refused requests forever.
	realClients     bool
	timeline        timeline
	stop            snapshot     // The counters when the load stopped.
	readLatencyName string       // Label of the readers' latency, or empty to omit it.
	onMark          func()       // Options.Mark, which snapshot calls; may be nil.
	startBytes      atomic.Int64 // Payload bytes at the first snapshot, for the progress display.

	diagnosis *diagnosis.Report
}

// snapshot holds the counters at one time.
type snapshot struct {
	at                int64
	produced, fetched counts
	neighbour         counts
	broker            proc.Usage    // For the figures of the whole part; snapshotCounters leaves it empty.
	brokerCPU         time.Duration // For the intervals; 0 if a process is unknown or gone.
	ownCPU, idle      time.Duration // CPU time of this process, and idle time of its CPUs.
	throttled         time.Duration // The sum of the throttle times in the responses.
}

// run performs the measurement and returns its figures, after all workers have returned. If it fails, it leaves what was measured
// until then in runner.partial.
func (m *measurement) run(parent context.Context) (*Figures, error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)

	watchers := new(sync.WaitGroup)
	peak := new(memoryPeak)
	watchCtx, stopWatchers := context.WithCancel(ctx)
	watchers.Go(func() { m.watch(watchCtx, cancel) })
	watchers.Go(func() { peak.sample(watchCtx, m.runner.process, m.runner.peers...) })
	defer watchers.Wait()
	defer stopWatchers()

	producers := newWorkerGroup(ctx, cancel)
	readers := newWorkerGroup(ctx, cancel)
	begin, err := m.begin(ctx, producers, readers)
	var nodes []Node
	if err == nil {
		nodes, err = m.finish(ctx, begin, producers, readers)
	}

	m.gate.stopped.Store(true)
	if err != nil {
		cancel(err)
	}
	producers.wait()
	readers.wait()

	// A file's run is long, so its complete intervals are worth a report even if the caller cancels it.
	cause := context.Cause(ctx)
	cancelled := parent.Err() != nil && errors.Is(cause, context.Canceled)
	interrupted := cancelled && m.runner.workload.file != nil && len(m.timeline.intervals) > 0
	if cause != nil && !interrupted {
		m.keepPartialFigures(begin, nodes)
		return nil, cause
	}

	end, err := m.snapshot()
	if err != nil {
		m.keepPartialFigures(begin, nodes)
		return nil, err
	}
	stopWatchers()
	watchers.Wait()

	f := m.figures(begin, end, peak)
	f.Nodes = nodes
	f.Interrupted = interrupted
	f.Diagnosis = m.diagnosis
	f.noteGaps(time.Duration(m.stop.at - begin.at))
	return f, nil
}

// begin starts the workers, waits for the warm-up and takes the first snapshot. Without a warm-up the snapshot precedes the first
// request, so that the gate's bytes are those of the whole part.
func (m *measurement) begin(ctx context.Context, producers, readers *workerGroup) (snapshot, error) {
	start := func() {
		producers.start(slices.Concat(m.producers, m.neighbours))
		if !m.readersEndPart {
			readers.start(m.readers)
		}
	}

	if m.warmup > 0 {
		start()
		timer := time.NewTimer(m.warmup)
		defer timer.Stop()
		// The caller's probe runs under load but outside the measured time, so the warm-up lasts until it returns.
		if probe := m.runner.options.Probe; probe != nil {
			if err := probe(ctx); err != nil {
				return snapshot{}, err
			}
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
			return snapshot{}, context.Cause(ctx)
		}
	}

	begin, err := m.snapshot()
	if err != nil {
		return begin, err
	}
	m.startBytes.Store(begin.produced.payloadBytes + begin.fetched.payloadBytes + begin.neighbour.payloadBytes)
	m.gate.measuredFrom.Store(max(begin.at, 1)) // The value 0 would mean that the warm-up goes on.

	if m.warmup == 0 {
		start()
	}
	if m.readersEndPart {
		readers.start(m.readers)
	}
	return begin, nil
}

// finish waits for the end of the measured time, stops the load and lets the workers complete what is under way. It returns what the
// metrics of the nodes in Options.Nodes say about that time, even with an error. What completes after the stop goes into a last interval,
// the tail, which addLatencies ends.
func (m *measurement) finish(ctx context.Context, begin snapshot, producers, readers *workerGroup) ([]Node, error) {
	m.timeline.begin = begin.at
	m.timeline.last = begin
	m.timeline.totals = map[string]*hdrhistogram.Histogram{}

	awaited := producers
	if m.readersEndPart || len(m.producers) == 0 {
		awaited = readers
	}
	over := make(chan struct{})
	nodes := m.watchNodes(ctx, over)
	err := m.await(ctx, awaited)
	m.gate.stopped.Store(true)
	close(over)

	if err == nil {
		m.endInterval(m.snapshotCounters(), false)
	}
	m.stop = m.timeline.last
	if err != nil {
		return nodes(), err
	}

	producers.wait()
	if m.afterProducing != nil && ctx.Err() == nil {
		if err := m.afterProducing(ctx); err != nil {
			return nodes(), err
		}
	}
	readers.wait()
	return nodes(), context.Cause(ctx)
}

// await ends one interval after the other, until the duration is over or the awaited workers have returned.
func (m *measurement) await(ctx context.Context, awaited *workerGroup) error {
	t := &m.timeline
	end := int64(math.MaxInt64)
	next := int64(math.MaxInt64)
	if t.every > 0 {
		next = t.begin + int64(t.every)
	}

	var done <-chan struct{}
	if !m.realClients { // Real clients end only by time, since one of several processes may have no producers.
		done = awaited.done()
	}

	prelude := make(chan error, 1)
	if m.prelude != nil {
		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() { prelude <- m.prelude(ctx) })
	} else if m.duration > 0 {
		end = t.begin + int64(m.duration)
	}

	for {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-prelude:
			if err != nil {
				return err
			}
			end = next + int64(m.duration)
		case <-time.After(time.Duration(min(next, end) - m.runner.clock.now())):
			if end <= next {
				m.gate.expiredAt.Store(m.runner.clock.now()) // Requests that were due by now but are never sent still get a latency.
				return nil
			}
			m.endInterval(m.snapshotCounters(), false)
			next += int64(t.every)
		}
	}
}

// snapshotCounters returns a snapshot without its field broker, and so cannot fail. That makes it fit for the end of each interval and
// for the figures of a failed part, whose broker may be gone.
func (m *measurement) snapshotCounters() snapshot {
	return snapshot{
		at:        m.runner.clock.now(),
		produced:  sum(m.producers),
		fetched:   sum(m.readers),
		neighbour: sum(m.neighbours),
		ownCPU:    ownCPU(),
		idle:      proc.IdleTime(m.runner.cpus),
		brokerCPU: m.runner.brokerCPU(),
		throttled: m.throttled(),
	}
}

func (m *measurement) throttled() (all time.Duration) {
	for _, w := range slices.Concat(m.producers, m.readers) {
		all += time.Duration(w.counters().throttledMs.Load()) * time.Millisecond
	}
	return all
}

// brokerCPU returns the CPU time of the brokers' processes and their children, or 0 if one is unknown or gone.
func (r *runner) brokerCPU() (all time.Duration) {
	if r.process == nil {
		return 0
	}
	for _, p := range append([]*proc.Process{r.process}, r.peers...) {
		used, err := proc.TreeCPUTime(p.PID)
		if err != nil {
			return 0
		}
		all += used
	}
	return all
}

// snapshot returns the counters with the broker's usage, if its process is known, and fails if that cannot be read. Of the other
// brokers of a cluster only the CPU time and the system calls are added.
func (m *measurement) snapshot() (snapshot, error) {
	if m.onMark != nil {
		m.onMark()
	}
	k := m.snapshotCounters()
	if m.runner.process == nil {
		return k, nil
	}

	var err error
	k.broker, err = m.runner.process.Usage()
	for _, p := range m.runner.peers {
		usage, failed := p.Usage()
		k.broker.ReadWriteCalls += usage.ReadWriteCalls
		err = errors.Join(err, failed)
	}
	k.broker.CPU = m.runner.brokerCPU()
	return k, err
}

func sum(workers []worker) counts {
	var all counts
	for _, w := range workers {
		all = all.plus(w.counters().counts())
	}
	return all
}

// ownCPU returns the CPU time of this process.
func ownCPU() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// figures computes the figures between two snapshots.
func (m *measurement) figures(begin, end snapshot, peak *memoryPeak) *Figures {
	// The part lasts until its last response, so that waiting for the workers to end does not lower the rates.
	last := begin.at
	for _, w := range slices.Concat(m.producers, m.readers) {
		last = max(last, w.counters().lastAt.Load())
	}
	f := &Figures{Seconds: float64(last-begin.at) / 1e9, LoadCPU: (end.ownCPU - begin.ownCPU).Seconds()}

	produced := end.produced.minus(begin.produced)
	fetched := end.fetched.minus(begin.fetched)

	all := produced.plus(fetched)
	if len(m.producers) > 0 {
		f.Produced = newFlow(produced, f.Seconds)
	}
	if len(m.readers) > 0 {
		f.Fetched = newFlow(fetched, f.Seconds)
	}

	m.addLatencies(f, end)
	f.Generators = []Generator{m.generator(begin)}
	if len(m.neighbours) > 0 {
		beside := end.neighbour.minus(begin.neighbour)
		f.Neighbour = newFlow(beside, f.Seconds)
		all = all.plus(beside)
	}
	f.LoadPerGB = ratio(f.LoadCPU, float64(all.payloadBytes)/gb)

	if m.runner.process != nil {
		u := &Usage{
			Processes:        1 + len(m.runner.peers),
			CPUSeconds:       (end.broker.CPU - begin.broker.CPU).Seconds(),
			MemoryPeakBytes:  peak.own.Load(),
			MappedPeakBytes:  peak.mapped.Load(),
			HasIO:            end.broker.HasIO && begin.broker.HasIO,
			DiskReadBytes:    end.broker.ReadBytes - begin.broker.ReadBytes,
			DiskWrittenBytes: end.broker.WrittenBytes - begin.broker.WrittenBytes,
			ReadWriteCalls:   end.broker.ReadWriteCalls - begin.broker.ReadWriteCalls,
		}
		u.setRatios(all)
		f.Broker = u
	}
	return f
}

// addLatencies closes the timeline, and adds its intervals and the percentiles of all of them to f.
func (m *measurement) addLatencies(f *Figures, end snapshot) {
	m.endInterval(end, true)
	f.Intervals = m.timeline.intervals

	o := m.runner.options
	for _, source := range m.latencySources() {
		if h := m.timeline.totals[source.of]; h != nil {
			// Merge needs all histograms of a shared load. Of repeated runs, the send delay is not pooled.
			keepHistogram := o.Processes > 1 || (o.Histograms && source.of != SendAfterDue)
			f.Latencies = append(f.Latencies, newLatency(source.of, h).withHistogram(h, keepHistogram))
		}
	}
}

// generator returns this process's use of its CPUs from the snapshot begin until the load stopped.
func (m *measurement) generator(begin snapshot) Generator {
	perSecond := func(d time.Duration) float64 { return ratio(float64(d), float64(m.stop.at-begin.at)) }
	u := Utilization{CPU: perSecond(m.stop.ownCPU - begin.ownCPU), CPUs: float64(runtime.GOMAXPROCS(0))}
	if m.stop.idle > 0 { // It is 0 if the idle time could not be read.
		u.HostBusy = max(1-perSecond(m.stop.idle-begin.idle)/float64(len(m.runner.cpus)), 0)
	}
	return Generator{Utilization: u, ThrottledRate: perSecond(m.stop.throttled - begin.throttled)}
}

// watch reports progress, and cancels the run if it stalls.
func (m *measurement) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()

	var before counts
	progressedAt := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			all := sum(m.producers).plus(sum(m.readers)).plus(sum(m.neighbours))
			measuredFrom := m.gate.measuredFrom.Load()
			m.runner.status(m, all.payloadBytes-m.startBytes.Load(), measuredFrom)

			progressed := all.records != before.records || (all.requests != before.requests && !m.realClients)
			switch {
			// While consumers pause for a backlog, buildAndDrainBacklog watches for a stall itself.
			case progressed || m.gate.paused.Load():
				before = all
				progressedAt = now
			case now.Sub(progressedAt) <= stallMax:
			case m.realClients:
				cancel(fmt.Errorf("no record was acknowledged or received for %v: are the brokers up and enough replicas in sync, "+
					"and do all load processes run with the same file and flags?", stallMax))
			default:
				cancel(fmt.Errorf("the broker has not answered for %v", stallMax))
			}
		}
	}
}

// memoryPeak holds the most bytes that any one broker was seen to use: of its own (anonymous and shared), and of mapped files.
type memoryPeak struct{ own, mapped atomic.Int64 }

// sample polls the processes' memory until ctx is done. It ignores errors, which reading the CPU usage reports anyway.
func (p *memoryPeak) sample(ctx context.Context, process *proc.Process, peers ...*proc.Process) {
	if process == nil {
		return
	}

	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		for _, each := range append([]*proc.Process{process}, peers...) {
			if m, err := each.Memory(); err == nil {
				p.own.Store(max(p.own.Load(), m.Own))
				p.mapped.Store(max(p.mapped.Load(), m.MappedFile))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// workerGroup is a group of running workers. The first error cancels their context.
type workerGroup struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	group  sync.WaitGroup
	ended  chan struct{}
}

func newWorkerGroup(ctx context.Context, cancel context.CancelCauseFunc) *workerGroup {
	return &workerGroup{ctx: ctx, cancel: cancel}
}

func (c *workerGroup) start(workers []worker) {
	for _, w := range workers {
		c.group.Go(func() {
			if err := w.run(c.ctx); err != nil {
				c.cancel(err)
			}
		})
	}
}

// done returns a channel that is closed when all started workers have returned.
func (c *workerGroup) done() <-chan struct{} {
	c.ended = make(chan struct{})
	go func() {
		c.group.Wait()
		close(c.ended)
	}()
	return c.ended
}

func (c *workerGroup) wait() { c.group.Wait() }

// errInterrupted is the error of a run whose caller cancelled the context.
var errInterrupted = errors.New("interrupted")

// workers converts a slice of producers or readers to the worker interface.
func workers[W worker](of []W) []worker {
	all := make([]worker, len(of))
	for i, w := range of {
		all[i] = w
	}
	return all
}

// newMeasurement returns a measurement with the warm-up, duration and byte limit of the settings.
func (r *runner) newMeasurement(s Settings) *measurement {
	r.phase = "measuring"
	return &measurement{runner: r, gate: &gate{bytesMax: s.Bytes}, warmup: s.Warmup, duration: s.Duration, onMark: r.options.Mark,
		timeline: timeline{every: r.options.interval()}}
}
