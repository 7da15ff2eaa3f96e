package admin

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"runtime"
	"slices"
	"time"

	"millrace/internal/sys"
	"millrace/perf"
	"millrace/perf/diagnosis"
	"millrace/perf/proc"
)

// idleReading is the idle time of the CPUs on which the broker may run.
type idleReading struct {
	at   time.Time
	cpus []int
	idle time.Duration // 0 if it is not known.
}

func readIdle() idleReading {
	if sys.Simulated { // The real host's figures would differ in each replay.
		return idleReading{}
	}
	cpus, _ := perf.AllowedCPUs()
	return idleReading{cpus: cpus, idle: proc.IdleTime(cpus), at: time.Now()}
}

// busySince returns the time for which any process has used the CPUs, summed over them.
func (r idleReading) busySince(before idleReading) (busy time.Duration, known bool) {
	if r.idle == 0 || before.idle == 0 || !slices.Equal(r.cpus, before.cpus) {
		return 0, false
	}
	all := r.at.Sub(before.at) * time.Duration(len(r.cpus))
	return min(max(all-(r.idle-before.idle), 0), all), true
}

// cpuReading holds the kernel's totals about the broker and its CPUs.
type cpuReading struct {
	idleReading
	process, stolen time.Duration
	waits           map[string]time.Duration // By thread, since threads come and go.
	quota           proc.CPUQuota
}

func readCPU() (r cpuReading) {
	if sys.Simulated {
		return r
	}
	r.idleReading = readIdle()
	r.process, _ = proc.CPUTime(os.Getpid()) // A process can read its own clock.
	r.stolen = proc.StolenTime(r.cpus)
	r.waits = proc.OwnRunQueueTimes()
	r.quota = proc.OwnCPUQuota()
	return r
}

func (r cpuReading) since(before cpuReading) diagnosis.CPU {
	cpu := diagnosis.CPU{
		Allowed: r.cpus, Procs: runtime.GOMAXPROCS(0), Limit: r.quota.CPUs,
		ProcessSeconds: (r.process - before.process).Seconds(),
	}
	if busy, known := r.busySince(before.idleReading); known {
		cpu.BusySeconds = busy.Seconds()
		cpu.StolenSeconds = (r.stolen - before.stolen).Seconds()
	}
	for thread, wait := range r.waits {
		cpu.WaitSeconds += max(wait-before.waits[thread], 0).Seconds()
	}
	if r.quota.CPUs == before.quota.CPUs { // Otherwise the totals may be those of different cgroups.
		cpu.Periods = max(r.quota.Periods-before.quota.Periods, 0)
		cpu.ThrottledPeriods = max(r.quota.ThrottledPeriods-before.quota.ThrottledPeriods, 0)
	}
	return cpu
}

// hostName returns a name that all processes on this kernel share, also in containers, or "".
func hostName() string {
	boot, err := sys.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	hash := sha256.Sum256(boot)
	return hex.EncodeToString(hash[:6])
}
