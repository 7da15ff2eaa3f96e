package bench

import (
	"fmt"
	"strings"
	"time"

	"millrace/perf/proc"
)

// This file tells when a Kafka broker's JVM is warm, so that `bench compare` and the benchmarks of a cluster do not measure its JIT
// compilers.

// CompilersQuiet is the share of a JVM's CPU time that its JIT compilers must stay below for it to count as warm. The cost of a
// request is no such sign: it falls in steps, with long plateaus between them.
const CompilersQuiet = 0.03

// JVMTime is the CPU time of some JVMs, and the part of it that their JIT compilers have taken.
type JVMTime struct{ All, Compilers time.Duration }

// ReadJVMTime returns what the processes have used so far. They must keep their compiler threads, because the time of a thread that
// has exited is not listed. A process that is gone counts as nothing, and one that is no JVM has no compilers.
func ReadJVMTime(pids ...int) (t JVMTime) {
	for _, pid := range pids {
		used, _ := proc.TreeCPUTime(pid)
		t.All += used
		for _, thread := range proc.Threads(pid) {
			if isCompiler(thread.Name) {
				t.Compilers += thread.CPU
			}
		}
	}
	return t
}

// isCompiler knows the threads of HotSpot, GraalVM and OpenJ9, by the 15 bytes that Linux keeps of a name.
func isCompiler(thread string) bool {
	return strings.Contains(thread, " CompilerThre") || strings.HasPrefix(thread, "JVMCI") || strings.HasPrefix(thread, "JIT Compilation")
}

// Minus returns what was used since an earlier reading.
func (t JVMTime) Minus(earlier JVMTime) JVMTime {
	return JVMTime{All: t.All - earlier.All, Compilers: t.Compilers - earlier.Compilers}
}

// Plus returns the sum of two times.
func (t JVMTime) Plus(other JVMTime) JVMTime {
	return JVMTime{All: t.All + other.All, Compilers: t.Compilers + other.Compilers}
}

// Share returns the compilers' fraction of the CPU time.
func (t JVMTime) Share() float64 { return ratio(float64(t.Compilers), float64(t.All)) }

// Quiet reports whether the compilers stayed below CompilersQuiet.
func (t JVMTime) Quiet() bool { return t.Share() < CompilersQuiet }

// UntilWarm repeats a pass of load, which returns what the JVMs used under it, until their compilers are quiet or the bound has
// passed. It runs at least one pass, gives say a line about each, and returns the time of the last.
func UntilWarm(bound time.Duration, say func(line string), pass func() (JVMTime, error)) (JVMTime, error) {
	for began := time.Now(); ; {
		used, err := pass()
		if err != nil {
			return used, err
		}

		elapsed := time.Since(began)
		state := fmt.Sprintf("after %v the JIT compilers take %.1f %% of the CPU time", elapsed.Round(time.Second), 100*used.Share())
		switch {
		case used.Quiet():
			say("warm: " + state)
			return used, nil
		case elapsed >= bound:
			say("not warm, but the warm-up is at its limit: " + state)
			return used, nil
		}
		say(fmt.Sprintf("warming up: %s; it ends below %.0f %%, or after %v", state, 100*CompilersQuiet, bound))
	}
}
