//go:build sim

package brokertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"syscall"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/diskio/disktest"
	"millrace/perf"
	"millrace/sim/cover"
	"millrace/sim/kernel"
	"millrace/sim/probe"
	"millrace/sim/result"
)

var verbose = os.Getenv("MILLRACE_SIM_LOG") != ""

// Simulation is one run of a test on virtual time.
type Simulation struct {
	// Clients is the host of the test and its clients.
	Clients *kernel.Host
	result.Run

	t *testing.T
}

// Simulate runs body in the simulation, with the seed in MILLRACE_TEST_SEED. Brokers and clusters of this package are then
// simulated ones. Simulate prints the result and exits, because killed processes leave goroutines that never end. So each test
// needs a program run of its own, which `go run ./sim` gives it.
func Simulate(t *testing.T, body func(t *testing.T, s *Simulation)) {
	s := &Simulation{Run: result.Run{Seed: Number(t, "MILLRACE_TEST_SEED", 1), Faults: map[string]int{}, Counts: map[string]int{}}}
	useHugePages()
	time.Local = time.UTC
	http.DefaultTransport.(*http.Transport).DisableKeepAlives = true // Processes must not share connections.
	cryptotest.SetGlobalRandom(t, s.Seed)
	kernel.Seed(s.Seed)
	synctest.Test(t, func(t *testing.T) {
		s.t, s.Clients = t, kernel.Boot("127.2.0.1")
		s.Clients.Disk = disktest.New(0)
		t.Cleanup(s.End)
		defer failOnPanic(t)
		body(t, s)
	})
}

// failOnPanic is needed because cleanups run before a panic fails the test, so that End would report it as passed.
func failOnPanic(t *testing.T) {
	if cause := recover(); cause != nil {
		t.Errorf("panic: %v\n%s", cause, debug.Stack())
	}
}

// useHugePages marks the addresses that the heap will take. A run otherwise spends much of its time on page faults and TLB misses.
func useHugePages() {
	_ = syscall.Madvise(make([]byte, 1<<30), syscall.MADV_HUGEPAGE) // The kernel may have none.
	runtime.GC()
}

// End prints the result and exits. Any goroutine may call it.
func (s *Simulation) End() {
	s.Trace, s.Virtual, s.Rules = kernel.Trace(), kernel.Now(), probe.Counts()
	s.Covered = cover.Bitmaps()
	s.Timers = probe.Timers()
	s.Paths, s.Kernels = probe.Paths(), perf.HasWideCRC() && perf.HasRecordKernels()
	line, err := json.Marshal(s.Run)
	if err != nil {
		panic(err)
	}
	pprof.StopCPUProfile() // for -test.cpuprofile
	fmt.Printf("%s%s\n", result.Prefix, line)
	if s.t.Failed() {
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

// Note adds a line to the merged log, if there is one. It never changes the run.
func Note(format string, args ...any) {
	if verbose {
		kernel.Quietly(func() {
			fmt.Println(time.Time{}.Add(kernel.Now()).Format("15:04:05.000000"), fmt.Sprintf(format, args...))
		})
	}
}

// ClientOptions makes a client of franz-go write to the merged log.
func ClientOptions() []kgo.Opt {
	clients++
	return []kgo.Opt{kgo.WithLogger(clientLog(clients))}
}

var clients int

type clientLog int

func (clientLog) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (l clientLog) Log(level kgo.LogLevel, message string, pairs ...any) {
	Note("client-%d %v %s %v", int(l), level, message, pairs)
}
