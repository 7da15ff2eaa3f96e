package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"millrace/internal/sleep"
	"millrace/perf/proc"
	"millrace/sim/result"
)

// randomTest is the test whose seed chooses the workload and the faults.
const randomTest = "TestRandomFaults"

// job is one run of a test.
type job struct {
	test                  string
	seed                  uint64
	workload, faults, off string
	seconds, nodes        int
	replay                bool // with logging, and with another pace of garbage collection
}

// command returns the command line that replays the job.
func (j job) command() string {
	line := fmt.Sprint("go run ./sim -seed ", j.seed)
	if j.test != randomTest {
		line += fmt.Sprintf(" -test '^%s$'", j.test)
	}
	for _, flag := range [][2]string{{"workload", j.workload}, {"faults", j.faults}, {"off", j.off}} {
		if flag[1] != "" {
			line += fmt.Sprintf(" -%s '%s'", flag[0], strings.ReplaceAll(flag[1], "'", `'\''`))
		}
	}
	if j.seconds > 0 {
		line += fmt.Sprint(" -seconds ", j.seconds)
	}
	if j.nodes > 0 {
		line += fmt.Sprint(" -nodes ", j.nodes)
	}
	return line
}

// environ is the whole environment of the run, so that nothing of the caller's can change it.
func (j job) environ() []string {
	env := []string{"GOMAXPROCS=1", fmt.Sprint("MILLRACE_TEST_SEED=", j.seed), "MILLRACE_TEST_FAULTS=" + j.faults,
		"MILLRACE_SIM_WORKLOAD=" + j.workload, "MILLRACE_SIM_RULE_OFF=" + j.off, fmt.Sprint("MILLRACE_SIM_SECONDS=", j.seconds),
		fmt.Sprint("MILLRACE_SIM_NODES=", j.nodes)}
	if j.replay {
		return append(env, "GOGC=150", "MILLRACE_SIM_LOG=1")
	}
	return append(env, "GOGC=400", "MILLRACE_SIM_LOG=")
}

type outcome struct {
	job
	result.Run
	cpu     time.Duration
	failure string // empty if the run has passed
}

// phaseLine matches the line with which a seed begins its next phase, as it may also do after an error.
var phaseLine = regexp.MustCompile(`(?m)^.*\.go:\d+: [\d:.]+: [a-z ]+$`)

// symptom returns the start of a crash report, or else the last line of the failure.
func (o outcome) symptom() string {
	text := strings.TrimSpace(phaseLine.ReplaceAllString(o.failure, ""))
	if at := crash.FindStringIndex(text); at != nil {
		text, _, _ = strings.Cut(text[at[0]:], "\n")
	}
	return fmt.Sprintf("%.150s", strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:]))
}

type runner struct {
	root, binary string
	jobs         int
	coverage     coverage // nil without -cover
	mutants      []mutant
}

// A goroutine that spins stops the virtual clock, so a run is ended with all its stacks after cpuMax. That holds on a busy host too,
// where it may take much longer. wallMax is for a run that blocks outside the simulation.
const cpuMax, wallMax = time.Minute, 30 * time.Minute

// limitCPU ends a process that has used too much CPU, until stop is called.
func limitCPU(p *os.Process, limit time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for sleep.For(ctx, time.Second) {
			if used, _ := proc.CPUTime(p.Pid); used > limit {
				_ = p.Signal(syscall.SIGQUIT) // It may have exited.
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}

// run runs a job, and copies its output to echo.
func (r runner) run(ctx context.Context, j job, echo io.Writer) outcome {
	more := time.Duration(j.seconds+j.nodes*j.nodes/10) * time.Second
	cmd := exec.CommandContext(ctx, r.binary, "-test.v", "-test.run=^"+j.test+"$", "-test.timeout="+(wallMax+more).String())
	var out bytes.Buffer
	cmd.Env, cmd.Stdout = j.environ(), io.MultiWriter(&out, echo)
	cmd.Stderr, cmd.SysProcAttr = cmd.Stdout, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err := cmd.Start()
	if err == nil {
		stop := limitCPU(cmd.Process, cpuMax+more)
		err = cmd.Wait()
		stop()
	}
	o := outcome{job: j}
	if s := cmd.ProcessState; s != nil {
		o.cpu = s.UserTime() + s.SystemTime()
	}
	before, line, found := bytes.Cut(out.Bytes(), []byte("\n"+result.Prefix))
	if found {
		err = cmp.Or(err, json.Unmarshal(line, &o.Run))
	} else {
		err = cmp.Or(err, errors.New("no result"))
	}
	if err != nil {
		o.failure = fmt.Sprintf("%v\n%s", err, excerpt(before))
	}
	return o
}

var crash = regexp.MustCompile(`(?m)^(panic|fatal error|SIGQUIT): `)

// excerpt returns the start of a crash report, or else the end of the output.
func excerpt(out []byte) []byte {
	const bytesMax = 1500
	if at := crash.FindIndex(out); at != nil {
		return out[at[0]:min(len(out), at[0]+bytesMax)]
	}
	return out[max(0, len(out)-bytesMax):]
}

// runAll runs jobs in parallel, and passes their outcomes to each in the order of the jobs, until that returns false.
func (r runner) runAll(ctx context.Context, jobs []job, each func(outcome) bool) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	next, outcomes := make(chan int, len(jobs)), make([]chan outcome, len(jobs))
	for i := range jobs {
		outcomes[i] = make(chan outcome, 1)
		next <- i
	}
	close(next)
	for range r.jobs {
		running.Go(func() {
			for i := range next {
				outcomes[i] <- r.run(ctx, jobs[i], io.Discard)
			}
		})
	}
	for _, done := range outcomes {
		if o := <-done; ctx.Err() != nil || !each(o) {
			return
		}
	}
}

// show runs one job with its merged log.
func (r runner) show(ctx context.Context, j job) error {
	j.replay = true
	switch o := r.run(ctx, j, os.Stdout); {
	case o.failure != "":
		return fmt.Errorf("seed %d has failed", j.seed)
	case j.faults != "" && len(o.Faults) == 0:
		return fmt.Errorf("seed %d had no fault that matches %q; a batch without -faults prints their names", j.seed, j.faults)
	default:
		printUnmatched(j.faults, o.Faults)
	}
	return nil
}

func seeded(template job, first, count uint64) (jobs []job) {
	for i := range count {
		template.seed = first + i
		jobs = append(jobs, template)
	}
	return jobs
}

func reportFailure(o outcome) {
	fmt.Printf("FAIL %s seed %d %s: %s\nreplay: %s\n\n", o.test, o.seed, o.Workload, o.failure, o.command())
}

// listFailures returns two lines for each outcome: the command that replays it, and its symptom.
func listFailures(failed []outcome) string {
	var list strings.Builder
	for _, o := range failed {
		fmt.Fprintf(&list, "  %s\n      %s\n", o.command(), o.symptom())
	}
	return list.String()
}
