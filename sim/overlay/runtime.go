package overlay

import (
	_ "embed"
	"path/filepath"
	"slices"
)

// Toolchain is a Go that the edits are known to fit. Other patch versions of its release usually do too.
const Toolchain = "go1.26.8"

var (
	//go:embed runtime.go.txt
	runtimeSource string
	//go:embed maps.go.txt
	mapsSource string
	//go:embed net.go.txt
	netSource string
)

// Runtime returns the overlay for the Go that is installed at goroot.
func Runtime(goroot string) (Overlay, error) {
	src := filepath.Join(goroot, "src")
	o := Overlay{
		filepath.Join(src, "runtime/sim.go"):               runtimeSource,
		filepath.Join(src, "internal/runtime/maps/sim.go"): mapsSource,
		filepath.Join(src, "net/sim.go"):                   netSource,
	}
	if err := o.Apply(src, slices.Concat(scheduler(), clocks(), randomness(), locks(), collector(), sockets(), savings())...); err != nil {
		return nil, err
	}
	if err := o.replaceHashers(src); err != nil {
		return nil, err
	}
	return o, nil
}

// replaceHashers edits the files that hash keys which may hold addresses. A call that it missed would make seeds unrepeatable.
func (o Overlay) replaceHashers(src string) error {
	for name, calls := range map[string]int{"map.go": 5, "table.go": 4, "runtime.go": 3, "runtime_fast64.go": 4} {
		edit := Edit{"internal/runtime/maps/" + name, "typ.Hasher(", "simHash(typ, "}
		if err := o.replace(src, edit, calls); err != nil {
			return err
		}
	}
	return nil
}

// after and before add code on the line of the text, which keeps the line numbers of stack traces right.
func after(file, text, code string) Edit  { return Edit{file, text, text + code} }
func before(file, text, code string) Edit { return Edit{file, text, code + text} }

// scheduler lets the seed pick the goroutine that runs next, and makes goroutines and timers belong to processes.
func scheduler() []Edit {
	const proc, timers = "runtime/proc.go", "runtime/time.go"
	return []Edit{
		after("runtime/runtime2.go", "\tbubble  *synctestBubble", "; sim simG"),
		after(proc, "\t\tnewg.bubble = callergp.bubble", "; simInherit(newg, callergp)"),
		after(proc, "func runqput(pp *p, gp *g, next bool) {", " if simEnqueue(gp) { return }"),
		before(proc, "\t// Poll network.\n", "\tif gp := simPick(); gp != nil { return gp, false, false }"),
		before(proc, "if bubble != nil {\n\t\tbubble.decActive()\n\t}\n\n\tschedule()", "simParked(gp); "),
		after(proc, "func gosched_m(gp *g) {", " gp.sim.yields = gp.bubble != nil"),
		before(proc, "if preempted && sched.gcwaiting.Load() {", "if simYield(gp) {} else "),
		after(proc, "\tgp.bubble = nil", "; simRelease(gp); gp.sim = simG{}"),
		after("runtime/coro.go", "\tsetGNoWB(&mp.curg, gnext)", "; simHandOver(gnext)"),
		after(timers, "\ntype timer struct {", " simProcess uint16"),
		before(timers, "t.modify(when, period, f, arg, 0)", "t.simProcess = getg().sim.process; when, period = simTimer(when, period); "),
		after(timers, "\t\tgp.bubble = bubble", "; gp.sim.process = t.simProcess"),
		after(timers, "\t\tgp.bubble = nil", "; gp.sim.process = 0"),
		after(timers, "\tif t.period > 0", " && sim.processes[t.simProcess].state != simDead"),
		after("runtime/debug.go", "func GOMAXPROCS(n int) int {", " if p := simSelf(); p.cpus > 0 { return p.cpus }"),
	}
}

// clocks give each process a wall clock and a monotonic clock of its own.
func clocks() []Edit {
	const timers = "runtime/time.go"
	return []Edit{
		{timers, "return sec, nsec, 0", "return simSelf().now(bubble.now)"},
		{timers, "return gp.bubble.now", "return simSelf().monotonic(gp.bubble.now)"},
		{timers, "when := now + ns", "when := now + simSelf().trueDuration(ns)"},
		before(timers, "return t.reset(when, period)", "when, period = simTimer(when, period); "),
		after("runtime/sema.go", "func internal_sync_nanotime() int64 {", " if b := getg().bubble; b != nil { return b.now }"),
		// The broker refuses a clock that is older than its release, so the bubble begins in 2030.
		{"runtime/synctest.go", "946684800000000000 // midnight UTC 2000-01-01", "1893456000000000000"},
	}
}

// randomness makes every random choice follow from the seed, and none from an address.
func randomness() []Edit {
	const random, selects = "runtime/rand.go", "runtime/select.go"
	return []Edit{
		before(random, "globalRand.state.Init(*seed)", "clear(seed[:]); "), // This fixes the keys of hashes.
		after(random, "func rand() uint64 {", " if simDraws() { return sim.programs.next() }"),
		{random, "mp.cheaprand = rand()", "mp.cheaprand = seed[0]"}, // Threads start at unpredictable times.
		{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(sim.ties.next())"},
		{selects, "cheaprandn(uint32(norder + 1))", "simRandn(uint32(norder + 1))"},
		// A select would arm its timers in the order of their channels' addresses.
		{selects, "\t\t\tblockTimerChan(c)\n", "\n"},
		before(selects, "// pass 2 - enqueue on all chans",
			"for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } } "),
		// All keys that hold an address share one table (see simHash). A chunk cache has such a key for each segment.
		{"internal/runtime/maps/table.go", "const maxTableCapacity = 1024", "const maxTableCapacity = 8192"},
		after("internal/runtime/maps/table.go", "func (t *table) split(typ *abi.MapType, m *Map) {", " simCheckSplit(t)"),
	}
}

// locks make taking a mutex a point at which a goroutine may lose its turn.
func locks() []Edit {
	const mutex, rw = "sync/mutex.go", "sync/rwmutex.go"
	return []Edit{
		after(mutex, `isync "internal/sync"`, `; "runtime"`),
		after(mutex, "func (m *Mutex) Lock() {", " runtime.SimLock()"),
		after(mutex, "func (m *Mutex) Unlock() {", " runtime.SimUnlock()"),
		after(rw, `"internal/race"`, `; "runtime"`),
		after(rw, "func (rw *RWMutex) RLock() {", " runtime.SimLock()"),
		after(rw, "func (rw *RWMutex) RUnlock() {", " runtime.SimUnlock()"),
	}
}

// collector removes the effects by which a program could tell when garbage is collected.
func collector() []Edit {
	return []Edit{
		after("sync/pool.go", "func poolCleanup() {", " if true { return }"),
		after("runtime/mfinal.go", "func SetFinalizer(obj any, finalizer any) {", " if getg().sim.process != 0 { return }"),
		after("runtime/mcleanup.go", "cleanup func(S), arg S) Cleanup {", " if getg().sim.process != 0 { return Cleanup{} }"),
		// Package unique takes a mutex only for a value that was collected, and taking one draws from the seed.
		after("runtime/mheap.go", "func internal_weak_runtime_registerWeakPointer(p unsafe.Pointer) unsafe.Pointer {", " simKeep(p)"),
	}
}

// sockets send package net to the simulated kernel. Client libraries then need no dialer, and none can reach a real socket.
func sockets() []Edit {
	return []Edit{
		after("net/dial.go", "func (d *Dialer) DialContext(ctx context.Context, network, address string) (Conn, error) {",
			" if simDial != nil { return d.dialSimulated(ctx, address) }"),
		after("net/dial.go", "func (lc *ListenConfig) Listen(ctx context.Context, network, address string) (Listener, error) {",
			" if simListen != nil { return simListen(address) }"),
	}
}

// savings make a run cheaper, and do not change its course.
func savings() []Edit {
	const stack, mutex = "runtime/stack.go", "runtime/lock_spinbit.go"
	return []Edit{
		// Most goroutines are short-lived, and would each copy their stack several times as it grows.
		{stack, "var startingStackSize uint32 = fixedStack", "var startingStackSize uint32 = 16 << 10"},
		{stack, "debug.adaptivestackstart == 0", "true"},
		{stack, "debug.gcshrinkstackoff > 0", "true"},
		{"runtime/proc.go", "malg(stackMin)", "malg(int32(startingStackSize))"},
		// Only the thread that has the one P locks a bubble, its channels and its timers, so it need only avoid preemption.
		after(mutex, "func lock2(l *mutex) {", " if l.key == simUnshared { acquirem(); return }"),
		after(mutex, "func unlock2(l *mutex) {", " if l.key == simUnshared { releasem(getg().m); return }"),
		after("runtime/synctest.go", "lockInit(&bubble.mu, lockRankSynctest)", "; simUnshare(&bubble.mu); simUnshare(&bubble.timers.mu)"),
		after("runtime/chan.go", "c.bubble = b", "; simUnshare(&c.lock)"),
		after("runtime/time.go", "lockInit(&t.mu, lockRankTimer)", "; if getg().bubble != nil { simUnshare(&t.mu) }"),
	}
}
