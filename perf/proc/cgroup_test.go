package proc

import (
	"testing"
	"testing/fstest"
)

func TestCPUQuota(t *testing.T) {
	f := func(groups, mounts string, files map[string]string, want CPUQuota) {
		t.Helper()
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
		for name, text := range files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cpuQuota(root); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	const (
		stat = "usage_usec 5\nnr_periods 40\nnr_throttled 30\n"
		v2   = "46 36 0:42 / /v2 rw shared:4 - cgroup2 cgroup2 rw\n"
		v1   = "38 36 0:34 /docker/a /set rw - cgroup cgroup rw,cpuset\n37 36 0:33 /docker/a /v1 rw - cgroup cgroup rw,cpu,cpuacct\n"
	)

	f("", "", nil, CPUQuota{})
	f("0::/\n", v2, map[string]string{"v2/cpu.max": "max 100000\n", "v2/cpu.stat": stat}, CPUQuota{})
	f("0::/\n", v2, map[string]string{"v2/cpu.max": "50000 100000\n", "v2/cpu.stat": stat}, CPUQuota{0.5, 40, 30})
	f("0::/pod/a\n", v2, map[string]string{
		"v2/pod/a/cpu.max": "400000 100000\n", "v2/pod/cpu.max": "200000 100000\n", "v2/pod/cpu.stat": stat,
	}, CPUQuota{2, 40, 30})
	f("2:cpu,cpuacct:/docker/a\n0::/\n", v2+v1, map[string]string{
		"v1/cpu.cfs_quota_us": "25000\n", "v1/cpu.cfs_period_us": "100000\n", "v1/cpu.stat": stat,
	}, CPUQuota{0.25, 40, 30})
	f("2:cpu:/docker/a\n", v1, map[string]string{"v1/cpu.cfs_quota_us": "-1\n", "v1/cpu.cfs_period_us": "100000\n"}, CPUQuota{})
}
