package scale

import (
	"context"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/profile"
	"millrace/internal/sleep"
	"millrace/perf/proc"
)

// The profile is taken at the end of the warm-up, so that tracing does not slow what is measured.
const profileSeconds = 1

// observer watches the host and one broker during the parts of a workload.
type observer struct {
	broker     *peer.Process
	dir        string
	cpus, load []int
	warmup     time.Duration

	marks      []mark               // Two for each part: its start and its end.
	recordings []*profile.Recording // one for each part, or none
}

// mark is a snapshot of the counters.
type mark struct {
	at         time.Time
	idle, disk time.Duration
	threads    map[string]proc.Thread
}

func (o *observer) mark() {
	o.marks = append(o.marks, mark{time.Now(), proc.IdleTime(o.cpus), proc.DiskTime(o.dir), proc.Threads(o.broker.PID)})
}

func (o *observer) probe(ctx context.Context) error {
	if o.broker.Admin == "" || len(o.cpus) == 1 {
		return nil
	}
	if !sleep.For(ctx, o.warmup-profileSeconds*time.Second) {
		return context.Cause(ctx)
	}
	r, err := profile.Record(ctx, o.broker.PID, o.broker.Admin, profileSeconds)
	o.recordings = append(o.recordings, r)
	return err
}

// usage returns the utilization during the i-th part.
func (o *observer) usage(i int, f *bench.Figures, shared int) (Usage, error) {
	begin, end := o.marks[2*i], o.marks[2*i+1]
	cores := func(d time.Duration) float64 { return d.Seconds() / end.at.Sub(begin.at).Seconds() }
	second := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	u := Usage{BrokerCores: len(o.cpus), LoadCores: len(o.load), SharedCores: shared,
		Broker: cores(second(f.Broker.CPUSeconds)), Load: cores(second(f.LoadCPU)),
		Busy: max(float64(len(o.cpus))-cores(end.idle-begin.idle), 0), Disk: min(cores(end.disk-begin.disk), 1)}
	for id, t := range end.threads {
		// Goroutines move between the Go runtime's threads, so for millrace only the kernel's io_uring threads are meaningful.
		tells := o.broker.Admin == "" || strings.HasPrefix(t.Name, "iou-")
		if cpu := cores(t.CPU - begin.threads[id].CPU); tells && cpu > u.Thread.CPU {
			u.Thread = Busiest{t.Name, cpu}
		}
	}
	if o.recordings == nil {
		return u, nil
	}
	p, err := o.recordings[i].Parse()
	if err == nil && len(p.Goroutines) > 0 {
		u.Goroutine = Busiest{p.Goroutines[0].Name, p.Goroutines[0].CPU.Seconds() / p.Wall.Seconds()}
	}
	return u, err
}
