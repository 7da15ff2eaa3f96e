package engine

import (
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"syscall"

	"millrace/diskio"
	"millrace/engine/compact"
)

// compactionWorker runs Compact at the other end of two pipes: in a process of its own, or on a thread of this one.
type compactionWorker struct {
	orders  *gob.Encoder
	reports *gob.Decoder
	in      io.Closer    // closes the pipe of orders
	out     io.Reader    // the pipe of reports
	ended   func() error // waits for the worker to exit
}

// ensureWorker returns the worker, starting one if there is none.
//
// The worker runs in a child process so that it shares neither Go's scheduler nor the garbage collector with the broker: a
// long-running low-priority thread would stall both. If no process can be started, compaction runs in this one.
func (c *compactionScheduler) ensureWorker() *compactionWorker {
	if c.worker == nil && c.store.opts.CompactCommand != nil {
		var err error
		c.worker, err = startWorker(c.store.opts.CompactCommand(), c.store.lock)
		if err != nil && !c.inProcess {
			c.inProcess = true
			c.store.log.Warn("compaction runs within the broker, which may raise latency: cannot start a child process", "err", err)
		}
	}

	if c.worker == nil {
		c.worker = c.startInProcess()
	}
	return c.worker
}

// startWorker starts a process that runs Compact. The kernel kills it when the broker dies, and it shares the directory's
// lock, so that the lock is not free before its last write has returned.
func startWorker(cmd *exec.Cmd, lock io.Closer) (*compactionWorker, error) {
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
	return &compactionWorker{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait}, nil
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
func (c *compactionScheduler) startInProcess() *compactionWorker {
	orders, in := io.Pipe()
	out, reports := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := compact.Serve(c.store.fs, orders, reports, func(int64) {})
		reports.Close()
		done <- err
	}()

	wait := func() error { return <-done }
	return &compactionWorker{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: wait}
}

// stopWorker stops the worker and waits until it has abandoned its job. It returns the worker's exit error, if any.
func (c *compactionScheduler) stopWorker() error {
	w := c.worker
	if w == nil {
		return nil
	}
	c.worker = nil

	w.in.Close()
	_, _ = io.Copy(io.Discard, w.out) // otherwise the worker could block on writing a report
	return w.ended()
}

// Compact runs the compaction jobs that a store sends on in, and reports on out, until in is closed. The process that
// Options.CompactCommand starts must call it.
func Compact(fs diskio.FS, in io.Reader, out io.Writer) error {
	// Without a limit, the key map's earlier tables and the collector's headroom would take twice its size again.
	return compact.Serve(fs, in, out, func(mapBytes int64) { debug.SetMemoryLimit(mapBytes + compactionBufferBytes) })
}

// compactionBufferBytes is what a compaction process needs beside its key map.
const compactionBufferBytes = 12 << 20
