package proc

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// CPUQuota is the CPU limit of a cgroup, and how often it was reached.
type CPUQuota struct {
	CPUs                      float64 // 0 if there is no limit.
	Periods, ThrottledPeriods int64
}

// OwnCPUQuota returns the tightest quota among this process's cgroup and its visible ancestors, with either version of cgroups.
func OwnCPUQuota() CPUQuota { return cpuQuota(os.DirFS("/")) }

func cpuQuota(root fs.FS) (tightest CPUQuota) {
	mount, group := cpuCgroup(root)
	for mount != "" {
		q := quotaOf(root, path.Join(mount, group))
		if q.CPUs > 0 && (tightest.CPUs == 0 || q.CPUs < tightest.CPUs) {
			tightest = q
		}
		if group == "/" {
			break
		}
		group = path.Dir(group)
	}
	return tightest
}

// cpuCgroup returns where the hierarchy with the CPU controller is mounted, or "", and the process's cgroup below that.
func cpuCgroup(root fs.FS) (mount, group string) {
	hasCPU := func(list string) bool { return slices.Contains(strings.Split(list, ","), "cpu") }

	kind := "cgroup2"
	for line := range strings.Lines(readText(root, "/proc/self/cgroup")) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, name, _ := strings.Cut(rest, ":")
		if hasCPU(controllers) {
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
		if len(place) < 5 || len(system) < 3 || system[0] != kind || (kind == "cgroup" && !hasCPU(system[2])) {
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
