package proc

import (
	"testing"
	"testing/fstest"
	"time"
)

func cgroupFiles(groups, mounts string, files map[string]string) fstest.MapFS {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestQuotaMeterReadsTheTimeOfTheCgroupWithTheQuota(t *testing.T) {
	f := func(groups, mounts string, files map[string]string, wantCPUs float64, wantUsed time.Duration) {
		t.Helper()
		if cpus, used := new(QuotaMeter).read(cgroupFiles(groups, mounts, files)); cpus != wantCPUs || used != wantUsed {
			t.Errorf("%q: %v CPUs and %v, want %v and %v", groups, cpus, used, wantCPUs, wantUsed)
		}
	}
	const (
		v2 = "46 36 0:42 / /v2 rw - cgroup2 cgroup2 rw\n"
		v1 = "37 36 0:33 / /cpu rw - cgroup cgroup rw,cpu\n38 36 0:34 / /acct rw - cgroup cgroup rw,cpuacct\n"
	)
	files := map[string]string{
		"v2/pod/cpu.max": "200000 100000\n", "v2/pod/cpu.stat": "usage_usec 7\nuser_usec 1\n", "v2/pod/a/cpu.stat": "usage_usec 5\n",
		"cpu/a/cpu.cfs_quota_us": "50000\n", "cpu/a/cpu.cfs_period_us": "100000\n", "acct/a/cpuacct.usage": "9\n",
		"acct/cpuacct.usage": "99\n", "v2/b/cpu.stat": "usage_usec 5\n",
	}

	f("0::/pod/a\n", v2, files, 2, 7*time.Microsecond)
	f("0::/b\n", v2, files, 0, 0)
	f("2:cpuacct:/a\n1:cpu:/a\n0::/\n", v1+v2, files, 0.5, 9)
	f("2:cpuacct:/\n1:cpu:/a\n0::/\n", v1+v2, files, 0, 0)
}

func TestCPUQuota(t *testing.T) {
	f := func(groups, mounts string, files map[string]string, want CPUQuota) {
		t.Helper()
		if got, _ := cpuQuota(cgroupFiles(groups, mounts, files)); got != want {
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
