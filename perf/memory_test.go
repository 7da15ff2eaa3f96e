package perf

import (
	"testing"
	"testing/fstest"
)

func TestMemoryHighIsTheLowestAboveTheProcess(t *testing.T) {
	f := func(cgroup string, want uint64) {
		t.Helper()
		root := fstest.MapFS{
			"proc/self/cgroup":                                 {Data: []byte(cgroup)},
			"sys/fs/cgroup/system.slice/memory.high":           {Data: []byte("2000\n")},
			"sys/fs/cgroup/system.slice/a.service/memory.high": {Data: []byte("max\n")},
			"sys/fs/cgroup/system.slice/b.service/memory.high": {Data: []byte("1000\n")},
		}
		if got := memoryHigh(root); got != want {
			t.Errorf("%q: %d, want %d", cgroup, got, want)
		}
	}
	f("0::/system.slice/a.service\n", 2000)
	f("4:memory:/x\n0::/system.slice/b.service\n", 1000)
	f("0::/\n", 0)
	f("4:memory:/system.slice\n", 0)
}
