package bench

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilWarm(t *testing.T) {
	errBeyond := errors.New("no further pass")
	f := func(bound time.Duration, wantErr error, wantLast string, percents ...time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var lines []string
			used, err := UntilWarm(bound, func(line string) { lines = append(lines, line) }, func() (JVMTime, error) {
				if len(lines) == len(percents) {
					return JVMTime{}, errBeyond
				}
				time.Sleep(10 * time.Second)
				return JVMTime{All: 100, Compilers: percents[len(lines)]}, nil
			})
			if len(lines) != len(percents) || !errors.Is(err, wantErr) {
				t.Fatalf("%v: ended with %v after %q, want %v after a line for each pass", percents, err, lines, wantErr)
			}
			if last := lines[len(lines)-1]; !strings.HasPrefix(last, wantLast) {
				t.Errorf("%v: the last line is %q, want it to begin with %q", percents, last, wantLast)
			}
			if err == nil && used.Quiet() != strings.HasPrefix(wantLast, "warm:") {
				t.Errorf("%v: returned %+v, which must be quiet exactly if the last line says warm", percents, used)
			}
		})
	}
	f(time.Minute, nil, "warm: after 10s the JIT compilers take 2.0 %", 2)
	f(time.Minute, nil, "warm: after 50s", 60, 20, 20, 3, 2)
	f(25*time.Second, nil, "not warm, but the warm-up is at its limit: after 30s the JIT compilers take 9.0 %", 60, 20, 9)
	f(0, nil, "not warm", 60)
	f(time.Minute, errBeyond, "warming up: after 20s", 60, 20)
}

func TestCompilerThreadsAreCounted(t *testing.T) {
	for _, name := range []string{"GC Thread#0", "data-plane-kafk", "ReplicaFetcherT"} {
		if isCompiler(name) {
			t.Errorf("%q counts as a compiler", name)
		}
	}

	// The thread stays locked, so it ends with the test and its name does too.
	runtime.LockOSThread()
	if err := os.WriteFile("/proc/thread-self/comm", []byte("C2 CompilerThread0"), 0); err != nil {
		t.Skip("a thread cannot be named here:", err)
	}
	for deadline := time.Now().Add(time.Minute); ReadJVMTime(os.Getpid()).Compilers == 0; {
		if time.Now().After(deadline) {
			t.Fatal("the time of a compiler thread is not counted")
		}
	}
}
