package proc

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// CPUQuota is the CPU limit of a cgroup, and how often it was reached.
type CPUQuota struct {
	CPUs                      float64 // 0 if there is no limit.
	Periods, ThrottledPeriods int64
}

// OwnCPUQuota returns the tightest quota among this process's cgroup and its visible ancestors, with either version of cgroups.
func OwnCPUQuota() CPUQuota {
	q, _ := cpuQuota(os.DirFS("/"))
	return q
}

// cpuQuota also returns the cgroup that has the quota.
func cpuQuota(root fs.FS) (tightest CPUQuota, owner string) {
	mount, group := cgroupOf(root, "cpu")
	for mount != "" {
		q := quotaOf(root, path.Join(mount, group))
		if q.CPUs > 0 && (tightest.CPUs == 0 || q.CPUs < tightest.CPUs) {
			tightest, owner = q, group
		}
		if group == "/" {
			break
		}
		group = path.Dir(group)
	}
	return tightest, owner
}

// quotaLookInterval is how soon a QuotaMeter notices that the quota has changed.
const quotaLookInterval = 10 * time.Second

// QuotaMeter follows the use of OwnCPUQuota. The zero value is ready. It serves one goroutine at a time.
type QuotaMeter struct {
	looked time.Time
	cpus   float64
	dir    string // has the file with the cgroup's CPU time
}

// Read returns the quota, and the CPU time that all processes under it have had. The quota is 0 if there is none, or if that time is not
// counted. Without a quota it seldom reads a file.
func (m *QuotaMeter) Read() (cpus float64, used time.Duration) { return m.read(os.DirFS("/")) }

func (m *QuotaMeter) read(root fs.FS) (cpus float64, used time.Duration) {
	if time.Since(m.looked) >= quotaLookInterval {
		q, owner := cpuQuota(root)
		*m = QuotaMeter{looked: time.Now()}
		// In version 1 another controller counts the time, and its cgroup may have other processes.
		_, limited := cgroupOf(root, "cpu")
		if mount, counted := cgroupOf(root, "cpuacct"); counted == limited {
			m.cpus, m.dir = q.CPUs, path.Join(mount, owner)
		}
	}
	if m.cpus == 0 {
		return 0, 0
	}

	var micros int64
	if _, err := fmt.Sscanf(readText(root, m.dir+"/cpu.stat"), "usage_usec %d", &micros); err == nil {
		return m.cpus, time.Duration(micros) * time.Microsecond
	}
	if nanos, err := strconv.ParseInt(strings.TrimSpace(readText(root, m.dir+"/cpuacct.usage")), 10, 64); err == nil {
		return m.cpus, time.Duration(nanos)
	}
	return 0, 0
}

// cgroupOf returns where the hierarchy with a controller is mounted, or "", and the process's cgroup below that.
func cgroupOf(root fs.FS, controller string) (mount, group string) {
	controls := func(list string) bool { return slices.Contains(strings.Split(list, ","), controller) }

	kind := "cgroup2"
	for line := range strings.Lines(readText(root, "/proc/self/cgroup")) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, name, _ := strings.Cut(rest, ":")
		if controls(controllers) {
			kind, group = "cgroup", name
			break
		}
		if controllers == "" {
			group = name
		}
	}

	for line := range strings.Lines(readText(root, "/proc/self/mountinfo")) {
		left, right, _ := strings.Cut(line, " - ")
		place, system := strings.Fields(left), strings.Fields(right)
		if len(place) < 5 || len(system) < 3 || system[0] != kind || (kind == "cgroup" && !controls(system[2])) {
			continue
		}
		// A container may have only its own part of the hierarchy mounted.
		if below, ok := strings.CutPrefix(group, place[3]); ok {
			return place[4], path.Join("/", below)
		}
	}
	return "", ""
}

func quotaOf(root fs.FS, dir string) (q CPUQuota) {
	limit := strings.Fields(readText(root, dir+"/cpu.max"))
	if len(limit) == 0 {
		limit = strings.Fields(readText(root, dir+"/cpu.cfs_quota_us") + " " + readText(root, dir+"/cpu.cfs_period_us"))
	}
	if len(limit) != 2 {
		return q
	}
	quota, _ := strconv.ParseFloat(limit[0], 64) // No limit is "max" or -1.
	period, _ := strconv.ParseFloat(limit[1], 64)
	if quota <= 0 || period <= 0 {
		return q
	}

	q.CPUs = quota / period
	for line := range strings.Lines(readText(root, dir+"/cpu.stat")) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name {
		case "nr_periods":
			q.Periods, _ = strconv.ParseInt(value, 10, 64)
		case "nr_throttled":
			q.ThrottledPeriods, _ = strconv.ParseInt(value, 10, 64)
		}
	}
	return q
}

// readText returns the file with an absolute path, or "" if it cannot be read.
func readText(root fs.FS, name string) string {
	raw, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	return string(raw)
}
