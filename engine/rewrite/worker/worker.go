package worker

import (
	"encoding/gob"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"millrace/diskio"
	"millrace/engine/rewrite"
	"millrace/perf/proc"
)

// Directory is what workers need of the data directory to which they belong.
type Directory struct {
	FS   diskio.FS
	Lock io.Closer
	Log  *slog.Logger
	// Command returns a command that runs Serve. If it is nil, jobs run in this process.
	Command func() *exec.Cmd
}

// Worker runs jobs for one goroutine. It starts its process when it needs one, and keeps it until Stop.
type Worker struct {
	dir *Directory
	// urgent keeps the jobs in this process, where they have the priority of clients.
	urgent         bool
	reportInterval time.Duration // see order
	link           *link         // nil while there is nothing to do
	warned         bool          // the fallback to this process was logged
}

// New returns a worker that belongs to no pool.
func New(dir *Directory) *Worker { return &Worker{dir: dir} }

// Urgent reports whether the worker's job has the priority of clients.
func (w *Worker) Urgent() bool { return w.urgent }

// setUrgent decides where the next job runs.
func (w *Worker) setUrgent(urgent bool) {
	if urgent != w.urgent {
		_ = w.Stop() // It has no job that could fail.
		w.urgent = urgent
	}
}

// link leads to a server at the other end of two pipes.
type link struct {
	orders  *gob.Encoder
	reports *gob.Decoder
	in      io.Closer     // closes the pipe of orders
	out     io.Reader     // the pipe of reports
	ended   func() error  // waits for the worker to exit
	pid     int           // 0 in this process
	cpu     time.Duration // of that process, at the last call of spent
}

// Run has a job done, and passes each report to take. The job waits for take, and is abandoned if that fails.
func (w *Worker) Run(job *rewrite.Job, take func(*Report) error) (*rewrite.Result, error) {
	w.start()
	err := w.link.orders.Encode(order{Job: job, ReportInterval: w.reportInterval})
	for err == nil {
		var r Report
		err = w.link.reports.Decode(&r)
		if err != nil {
			break
		}

		if err := take(&r); err != nil {
			w.Stop()
			return nil, err
		}
		switch {
		case r.Result != nil:
			return r.Result, nil
		case r.Failure != nil:
			return nil, r.Failure
		}
		err = w.link.orders.Encode(true) // The worker waits for this permission to continue.
	}

	// A pipe has failed. The worker's exit status, if it has one, explains more than the pipe's error.
	if exitErr := w.Stop(); exitErr != nil {
		err = exitErr
	}
	w.sweep(job)
	return nil, fmt.Errorf("the compaction process exited: %w", err)
}

// spent returns the CPU time that the worker's process has had since the last call, or 0 if it has no process of its own.
func (w *Worker) spent() time.Duration {
	if w.link == nil || w.link.pid == 0 {
		return 0
	}
	before := w.link.cpu
	if cpu, err := proc.CPUTime(w.link.pid); err == nil {
		w.link.cpu = cpu
	}
	return w.link.cpu - before
}

// sweep removes the temporary files left by a worker that exited unexpectedly.
func (w *Worker) sweep(job *rewrite.Job) {
	names, _ := w.dir.FS.List(job.Dir)
	for _, name := range names {
		if strings.HasSuffix(name, job.Unfinished) {
			_ = w.dir.FS.Remove(filepath.Join(job.Dir, name)) // on failure, the next start removes the file
		}
	}
}

// start starts the worker, unless it is running.
func (w *Worker) start() {
	if w.link == nil && w.dir.Command != nil && !w.urgent {
		var err error
		w.link, err = startProcess(w.dir.Command(), w.dir.Lock)
		if err != nil && !w.warned {
			w.warned = true
			w.dir.Log.Warn("compaction runs within the broker, which may raise latency: cannot start a child process", "err", err)
		}
	}

	if w.link == nil {
		w.link = startInProcess(w.dir.FS)
	}
}

// startProcess starts a process that runs Serve. The kernel kills it when the broker dies, and it shares the directory's
// lock, so that the lock is not free before its last write has returned.
func startProcess(cmd *exec.Cmd, lock io.Closer) (*link, error) {
	// A separate process group keeps the child from receiving the signals that a terminal sends to the broker.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = os.Stderr
	diskio.ShareLock(lock, cmd)

	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("start compaction: %w", err)
	}
	out, err := cmd.StdoutPipe()
	var wait func() error
	if err == nil {
		wait, err = startPinned(cmd)
	}
	if err != nil {
		in.Close()
		return nil, fmt.Errorf("start compaction: %w", err)
	}
	return &link{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait, pid: cmd.Process.Pid}, nil
}

// startPinned starts cmd from an OS thread that stays reserved until wait is called. Pdeathsig fires when the parent thread
// exits, and an unreserved thread can exit early, together with a goroutine that was locked to it.
func startPinned(cmd *exec.Cmd) (wait func() error, err error) {
	result := make(chan error) // first of Start, then of Wait
	waiting := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		result <- err
		if err == nil {
			<-waiting // Wait closes the pipes, so it must not run before the caller has drained them.
			result <- cmd.Wait()
		}
	}()

	wait = func() error {
		close(waiting)
		return <-result
	}
	return wait, <-result
}

// startInProcess starts a worker in this process.
func startInProcess(fs diskio.FS) *link {
	orders, in := io.Pipe()
	out, reports := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := serve(fs, orders, reports, func(int64) {})
		reports.Close()
		done <- err
	}()

	wait := func() error { return <-done }
	return &link{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait}
}

// Stop stops the worker and waits until it has abandoned its job. It returns the worker's exit error, if any.
func (w *Worker) Stop() error {
	l := w.link
	if l == nil {
		return nil
	}
	w.link = nil

	l.in.Close()
	_, _ = io.Copy(io.Discard, l.out) // otherwise the worker could block on writing a report
	return l.ended()
}
