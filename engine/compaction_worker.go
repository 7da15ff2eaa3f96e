package engine

import (
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"millrace/diskio"
	"millrace/engine/rewrite"
	"millrace/perf/proc"
)

// worker runs the jobs of package compact for one goroutine.
//
// They run in a child process so that they share neither Go's scheduler nor the garbage collector with the broker: a long-running
// low-priority thread would stall both. If no process can be started, they run in this one.
type worker struct {
	store *Store
	// urgent keeps the jobs in this process, where they have the priority of clients.
	urgent bool
	link   *workerLink // nil while there is nothing to do
	warned bool        // the fallback to this process was logged
}

// workerLink leads to Compact at the other end of two pipes.
type workerLink struct {
	orders  *gob.Encoder
	reports *gob.Decoder
	in      io.Closer     // closes the pipe of orders
	out     io.Reader     // the pipe of reports
	ended   func() error  // waits for the worker to exit
	pid     int           // 0 in this process
	cpu     time.Duration // of that process, at the last call of spent
}

// run has a job done, and passes each report to take. The job waits for take, and is abandoned if that fails.
func (w *worker) run(job *rewrite.Job, take func(*rewrite.Report) error) (*rewrite.Result, error) {
	w.start()
	err := w.link.orders.Encode(job)
	for err == nil {
		var r rewrite.Report
		err = w.link.reports.Decode(&r)
		if err != nil {
			break
		}

		w.store.space.Wrote(r.Written)
		w.store.NoteFailedChecks(job.Shard, r.FailedChecks)
		if err := take(&r); err != nil {
			w.stop()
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
	if exitErr := w.stop(); exitErr != nil {
		err = exitErr
	}
	w.sweep(job)
	return nil, fmt.Errorf("the compaction process exited: %w", err)
}

// spent returns the CPU time that the worker's process has had since the last call, or 0 if it has no process of its own.
func (w *worker) spent() time.Duration {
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
func (w *worker) sweep(job *rewrite.Job) {
	names, _ := w.store.fs.List(job.Dir)
	for _, name := range names {
		if strings.HasSuffix(name, job.Unfinished) {
			_ = w.store.fs.Remove(filepath.Join(job.Dir, name)) // on failure, the next start removes the file
		}
	}
}

// start starts the worker, unless it is running.
func (w *worker) start() {
	if w.link == nil && w.store.opts.CompactCommand != nil && !w.urgent {
		var err error
		w.link, err = startWorker(w.store.opts.CompactCommand(), w.store.lock)
		if err != nil && !w.warned {
			w.warned = true
			w.store.log.Warn("compaction runs within the broker, which may raise latency: cannot start a child process", "err", err)
		}
	}

	if w.link == nil {
		w.link = startInProcess(w.store.fs)
	}
}

// startWorker starts a process that runs Compact. The kernel kills it when the broker dies, and it shares the directory's
// lock, so that the lock is not free before its last write has returned.
func startWorker(cmd *exec.Cmd, lock io.Closer) (*workerLink, error) {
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
	return &workerLink{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait, pid: cmd.Process.Pid}, nil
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
func startInProcess(fs diskio.FS) *workerLink {
	orders, in := io.Pipe()
	out, reports := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := rewrite.Serve(fs, orders, reports, func(int64) {})
		reports.Close()
		done <- err
	}()

	wait := func() error { return <-done }
	return &workerLink{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait}
}

// stop stops the worker and waits until it has abandoned its job. It returns the worker's exit error, if any.
func (w *worker) stop() error {
	link := w.link
	if link == nil {
		return nil
	}
	w.link = nil

	link.in.Close()
	_, _ = io.Copy(io.Discard, link.out) // otherwise the worker could block on writing a report
	return link.ended()
}

// Compact runs the compaction jobs that a store sends on in, and reports on out, until in is closed. The process that
// Options.CompactCommand starts must call it.
func Compact(fs diskio.FS, in io.Reader, out io.Writer) error {
	// A job is one goroutine, and each of its yields would wake a thread for an idle P.
	runtime.GOMAXPROCS(1)
	// Without a limit, the key map's earlier tables and the collector's headroom would take twice its size again.
	return rewrite.Serve(fs, in, out, func(bytes int64) { debug.SetMemoryLimit(bytes) })
}
