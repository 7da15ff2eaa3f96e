package main

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench"
	"millrace/perf"
	"millrace/perf/proc"
)

// reading holds the CPU clocks at one moment.
type reading struct {
	nodes bench.JVMTime
	// host is what the host's CPUs have done for the nodes: their busy time without the load and the other clusters.
	host time.Duration
	// syncing is the CPU time of this process in the sync before the reading. It belongs to the phase that the reading ends.
	syncing time.Duration
}

// meter takes a reading at the start and at the end of a phase.
type meter struct {
	contest *contest
	cluster *cluster
	// The readings are the last two, because a phase begins again if a leader changes.
	begin, end reading
	err        error
}

// mark takes a reading. The kernel writes Kafka's files on threads of its own and often after the phase, while millrace begins to write
// back at once. So the host's clock is read after a sync, which charges each side for all of its bytes.
func (m *meter) mark() {
	m.begin = m.end
	m.end = reading{nodes: bench.ReadJVMTime(m.cluster.pids()...)}

	before := loadCPU()
	if m.contest.sync {
		m.err = errors.Join(m.err, m.cluster.syncFiles())
	}
	load := loadCPU()
	m.end.syncing = load - before

	cpus, err := perf.AllowedCPUs()
	m.err = errors.Join(m.err, err)
	busy := time.Since(m.contest.began)*time.Duration(len(cpus)) - proc.IdleTime(cpus) - proc.StolenTime(cpus)
	m.end.host = busy - load
	for _, c := range m.contest.clusters {
		if c != m.cluster {
			used, _ := c.cpuTime() // A node that has died fails its own phase.
			m.end.host -= used
		}
	}
}

func (m *meter) nodes() bench.JVMTime { return m.end.nodes.Minus(m.begin.nodes) }

// report adds the CPU time per GB produced.
func (m *meter) report(name string, bytes int64) {
	c := m.cluster
	gigabytes := float64(bytes) / 1e9
	c.reportPaired(name+": CPU of all nodes, s/GB", m.nodes().All.Seconds()/gigabytes)
	c.reportPaired(name+": CPU of the host without the load, s/GB", (m.end.host-m.begin.host+m.end.syncing).Seconds()/gigabytes)
	if isKafka(c.system) {
		c.report(name+": JIT compilers, % of the nodes' CPU", 100*m.nodes().Share())
	}
}

// loadCPU returns the CPU time of this process and of its children that have exited.
func loadCPU() (sum time.Duration) {
	for _, who := range []int{unix.RUSAGE_SELF, unix.RUSAGE_CHILDREN} {
		var used unix.Rusage
		_ = unix.Getrusage(who, &used) // It fails only for bad arguments.
		sum += time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	return sum
}

// syncFiles writes back the file systems of the nodes.
func (c *cluster) syncFiles() (failures error) {
	dirs := []string{c.dir}
	for _, v := range c.volumes {
		dirs = append(dirs, v.Dir)
	}
	for _, path := range dirs {
		dir, err := os.Open(path)
		if err != nil {
			return err
		}
		failures = errors.Join(failures, os.NewSyscallError("syncfs", unix.Syncfs(int(dir.Fd()))), dir.Close())
	}
	return failures
}
