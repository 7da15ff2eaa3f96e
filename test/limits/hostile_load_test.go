package limits

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench"
	bt "millrace/test/brokertest"
)

// bystanders is a producer of 200 records a second and a consumer that waits for them, each on its own connection.
type bystanders struct {
	mu    sync.Mutex
	took  []time.Duration // from when a record was due to be sent until it was received
	late  atomic.Bool     // overdue records are discarded
	over  atomic.Bool
	ended sync.WaitGroup
}

// watchBystanders starts a producer and a consumer, which run until stop is called.
func watchBystanders(t testing.TB, b *bt.Broker) *bystanders {
	const every = 5 * time.Millisecond
	p, topic := &bystanders{}, b.NewTopic(t, 1, nil)
	in, out := bt.Dial(t, b.Addr), bt.Dial(t, b.Addr)
	p.ended.Go(func() {
		for due := time.Now().Add(every); !p.over.Load(); due = due.Add(every) {
			if p.late.Swap(false) {
				due = time.Now()
			}
			<-time.After(time.Until(due))
			in.MustProduce(topic, 0, bt.BatchOf(strconv.FormatInt(due.UnixNano(), 10)))
		}
	})
	p.ended.Go(func() {
		for next := int64(0); !p.over.Load(); {
			answer := out.FetchParts(bt.FetchRequest(12, 100, topic, bt.FetchFrom{Offset: next}))[0]
			batches, err := bt.DecodeBatches(answer.RecordBatches)
			if err != nil || answer.ErrorCode != bt.ErrNone {
				t.Errorf("the consumer beside: code %d, %v", answer.ErrorCode, err)
				return
			}
			now := time.Now()
			p.mu.Lock()
			for _, batch := range batches {
				for _, r := range batch.Records {
					sent, _ := strconv.ParseInt(string(r.Value), 10, 64)
					p.took = append(p.took, now.Sub(time.Unix(0, sent)))
					next = r.Offset + 1
				}
			}
			p.mu.Unlock()
		}
	})
	return p
}

// p99 returns the 99th-percentile latency since the last call, or 0 if there was no record.
func (p *bystanders) p99() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	slices.Sort(p.took)
	defer func() { p.took = nil }()
	if len(p.took) == 0 {
		return 0
	}
	return p.took[len(p.took)*99/100]
}

// settle discards the pair's latencies so far, and waits until it is back on schedule.
func (p *bystanders) settle(t *testing.T) {
	p.late.Store(true)
	bt.Eventually(t, "the pair is in time again", func() bool {
		return !p.late.Load() && p.p99() > 0
	})
}

func (p *bystanders) stop() {
	p.over.Store(true)
	p.ended.Wait()
}

// pin binds every thread of a process to one core, the first or the second.
func pin(t *testing.T, pid, core int) {
	t.Helper()
	var set unix.CPUSet
	set.Set(core)
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		if id, err := strconv.Atoi(filepath.Base(task)); err == nil {
			_ = unix.SchedSetaffinity(id, &set) // fails if the thread has exited
		}
	}
}

// idleSlack is how much more memory a broker may have a minute after hostile loads.
const idleSlack = 96 << 20

// TestHostileLoad runs each kind of hostile load for a while, then well-formed requests at the same rate, and finally all
// hostile loads at once. Their memory use must be limited, a concurrent producer and consumer must keep working, and nothing
// may be left once the loads stop. By default each phase is short. MILLRACE_TEST_HOSTILE_SECONDS sets its length and pins the
// broker to one core and the clients to the other; the pair's latency under both loads is then printed, and checked against
// besideMax.
func TestHostileLoad(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("measures a broker of its own")
	}
	span, calm := 200*time.Millisecond, time.Duration(0)
	// Keeps faults on memory that the hypervisor has reclaimed out of the measurement.
	var pages *bench.WarmPages
	b := bt.Start(t, map[string]string{"auto.create.topics.enable": "false"})
	if text := os.Getenv("MILLRACE_TEST_HOSTILE_SECONDS"); text != "" {
		seconds, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		span, calm = time.Duration(seconds)*time.Second, time.Minute
		if runtime.NumCPU() > 1 {
			pin(t, b.Pid, 0)
			pin(t, os.Getpid(), 1)
		}
		pages = bench.NewWarmPages()
		t.Cleanup(pages.Close)
	}
	const nothing = "0 goroutines, 0 sockets, 0 files, 0 bytes in flight, 0 outbound, 0 leased"
	began := time.Now()
	loads := hostileLoads(t, b)
	pair := watchBystanders(t, b)
	defer pair.stop()
	goroutines, sockets, files := b.Goroutines(t), socketsOf(t, b), b.OpenFiles(t)
	before := b.ResidentBytes(t)
	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) { l.beside(t, b, pair, span, pages) })
	}
	t.Run("all at once", func(t *testing.T) {
		w := watchMemory(t, b)
		var all sync.WaitGroup
		for _, l := range loads {
			all.Go(func() { l.run(t, b, l.bad, span) })
		}
		all.Wait()
		t.Logf("p99 beside them %v", pair.p99())
		w.grown("all hostile loads at once", 2<<30)
	})
	pair.stop()
	t.Run("left of them", func(t *testing.T) {
		<-time.After(calm)
		left := func() string {
			return fmt.Sprintf("%d goroutines, %d sockets, %d files, %.0f bytes in flight, %.0f outbound, %.0f leased",
				max(b.Goroutines(t)-goroutines-4, 0), max(socketsOf(t, b)-sockets-2, 0), max(b.OpenFiles(t)-files-16, 0),
				b.Metric(t, "millrace_net_inflight_bytes"), b.Metric(t, "millrace_net_outbound_bytes"),
				b.Metric(t, "millrace_pool_leased_bytes"))
		}
		deadline := time.Now().Add(bt.Patience)
		for left() != nothing && time.Now().Before(deadline) {
			<-time.After(10 * time.Millisecond)
		}
		bt.Want(t, "left of them", left(), nothing)
		after := b.ResidentBytes(t)
		t.Logf("memory: %d MiB before, %d MiB afterwards", before>>20, after>>20)
		if calm > 0 && after > before+idleSlack {
			t.Errorf("an idle minute later %d MiB more than before", (after-before)>>20)
		}
		checkLogRate(t, b, time.Since(began))
	})
}

// besideMax is the highest allowed ratio of the pair's latency under hostile load to that under well-formed load. It is loose
// enough for a busy machine, and tight enough to catch a blocked event loop.
const besideMax = 6

// prepare waits until the pair is on schedule and, in a measured run, warms memory for the load.
func (l *hostileLoad) prepare(t *testing.T, pair *bystanders, pages *bench.WarmPages) {
	if pages != nil {
		if err := pages.Hold(t.Context(), l.allowed+1<<30); err != nil {
			t.Fatal(err)
		}
	}
	pair.settle(t)
}

// beside runs a load and its well-formed counterpart, and reports the pair's latency under each.
func (l *hostileLoad) beside(t *testing.T, b *bt.Broker, pair *bystanders, span time.Duration, pages *bench.WarmPages) {
	l.prepare(t, pair, pages)
	w := watchMemory(t, b)
	rate := l.run(t, b, l.bad, span)
	w.grown(l.name, l.allowed)
	hostile := pair.p99()
	l.prepare(t, pair, pages)
	wellFormed := l.run(t, b, l.good, span)
	good := pair.p99()
	times := float64(hostile) / float64(max(good, time.Millisecond))
	t.Logf("%.0f a second, p99 beside it %v; well-formed %.0f a second, %v: %.1f times", rate,
		hostile.Round(10*time.Microsecond), wellFormed, good.Round(10*time.Microsecond), times)
	// Only a measured run has CPUs of its own. In any other, the pair just has to catch up after each load.
	if pages != nil && (hostile > 10*time.Second || times > besideMax) {
		t.Errorf("p99 of a good pair %v, %.1f times as long as beside well-formed requests", hostile, times)
	}
}

// checkLogRate checks that client misbehaviour is logged at most once a second, and never as a broker error.
func checkLogRate(t *testing.T, b *bt.Broker, span time.Duration) {
	t.Helper()
	lines := map[string]int{}
	for line := range strings.Lines(b.LogTail(16 << 20)) {
		if strings.Contains(line, "panic") || strings.Contains(line, `"level":"ERROR"`) {
			t.Errorf("the log tells of a fault: %s", line)
		}
		if _, rest, ok := strings.Cut(line, `"msg":"`); ok {
			message, _, _ := strings.Cut(rest, `"`)
			lines[message]++
		}
	}
	for message, n := range lines {
		if n > int(span/time.Second)+5 {
			t.Errorf("%q is logged %d times in %v", message, n, span)
		}
	}
}
