package replica

import (
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
)

const (
	faultTicks   = 200
	healingTicks = 500
)

// TestSimulation runs the real state machine, controller and replication rules under random faults.
// MILLRACE_TEST_HISTORIES is the number of histories and MILLRACE_TEST_SEED the first.
func TestSimulation(t *testing.T) {
	count := uint64(10_000)
	if build, _ := debug.ReadBuildInfo(); slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		count = 100
	} else if testing.Short() {
		count = 3_000
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the live heap is tiny
	first := fromEnvironment(t, "MILLRACE_TEST_SEED", 0)
	for i := range fromEnvironment(t, "MILLRACE_TEST_HISTORIES", count) {
		simulate(t, first+i)
	}
}

func simulate(t *testing.T, seed uint64) {
	if newWorld(seed).run() == "" {
		return
	}
	w := newWorld(seed)
	w.tracing = true
	failure := w.run()
	t.Fatalf("\n%sseed %d violates %s\nrepeat with: "+
		"MILLRACE_TEST_SEED=%[2]d MILLRACE_TEST_HISTORIES=1 make test PKG=./node/replica RUN='TestSimulation$'",
		&w.trace, seed, failure)
}

func TestSimulationIsDeterministic(t *testing.T) {
	for seed := range uint64(5) {
		a, b := newWorld(seed), newWorld(seed)
		a.tracing, b.tracing = true, true
		if a.run() != b.run() || a.trace.String() != b.trace.String() {
			t.Errorf("seed %d gives two histories", seed)
		}
	}
}

func fromEnvironment(t *testing.T, name string, fallback uint64) uint64 {
	if os.Getenv(name) == "" {
		return fallback
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

func (w *world) run() (failure violation) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case violation:
			failure = r
		default:
			failure = violation(fmt.Sprintf("no panics: %v\n%s", r, debug.Stack()))
		}
		for _, n := range w.nodes {
			w.note("log of %d: %v", n.id, n.log)
		}
	}()
	w.chooseProfile()
	w.addNodes(3 + w.rng.Int32N(nodesMax-2))
	w.createTopic(w.anyReplicas(), 1+w.rng.IntN(3))
	for range faultTicks {
		w.disturb()
		w.step()
	}
	w.heal()
	w.load = w.rng.IntN(2)
	w.await("a full ISR", w.inSync)
	w.load = 0
	w.await("equal logs", w.converged)
	w.checkDeletedKeys()
	return ""
}

func (w *world) await(what string, reached func() bool) {
	for range healingTicks {
		w.step()
		if reached() {
			return
		}
	}
	w.fail("convergence: waited in vain for %s", what)
}
