package engine

import (
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"millrace/diskio"
	"millrace/engine/compact"
)

// compactionWorker runs Compact at the other end of two pipes: in a process of its own, or on a thread of this one.
type compactionWorker struct {
	orders  *gob.Encoder
	reports *gob.Decoder
	in      io.Closer // of its orders
	out     io.Reader // of its reports
	ended   func() error
}

// employ returns the worker, with a new one where there is none.
//
// A process of its own shares no memory with this one: neither Go's scheduler, which a thread that works for long and
// is stopped in favour of others holds up, nor the collector. Where none can be started compaction runs here.
func (c *compactionScheduler) employ() *compactionWorker {
	if c.worker == nil && c.store.opts.CompactCommand != nil {
		var err error
		c.worker, err = startWorker(c.store.opts.CompactCommand(), c.store.lock)
		if err != nil && !c.within {
			c.within = true
			c.store.log.Warn("compaction runs within the broker, and slows others more: no process can be started for it", "err", err)
		}
	}
	if c.worker == nil {
		c.worker = c.workWithin()
	}
	return c.worker
}

// startWorker starts a process that runs Compact. The kernel kills it when the broker dies, and it shares the directory's
// lock, so that the lock is not free before its last write has returned.
func startWorker(cmd *exec.Cmd, lock io.Closer) (*compactionWorker, error) {
	// In a group of its own, it does not get the signals that a terminal sends to the broker's.
	cmd.SysProcAttr, cmd.Stderr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}, os.Stderr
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

// startPinned starts cmd from a thread that is reserved until wait is called. Pdeathsig fires when the parent thread
// exits, and any other thread may do so early, with a goroutine that was locked to it.
func startPinned(cmd *exec.Cmd) (wait func() error, err error) {
	result, waiting := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		result <- err
		if err == nil {
			<-waiting // Wait closes the pipes
			result <- cmd.Wait()
		}
	}()
	return func() error { close(waiting); return <-result }, <-result
}

// workWithin starts a worker in this process.
func (c *compactionScheduler) workWithin() *compactionWorker {
	orders, in := io.Pipe()
	out, reports := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := Compact(c.store.fs, orders, reports)
		reports.Close()
		done <- err
	}()
	return &compactionWorker{orders: gob.NewEncoder(in), reports: gob.NewDecoder(out), in: in, out: out, ended: func() error { return <-done }}
}

// dismiss ends the worker and waits until it has given up what it was at. Its error is why it ended by itself.
func (c *compactionScheduler) dismiss() error {
	w := c.worker
	if w == nil {
		return nil
	}
	c.worker = nil
	w.in.Close()
	_, _ = io.Copy(io.Discard, w.out) // or it could not end for a report that nobody reads
	return w.ended()
}

// Compact carries out the compactions that a store requests through in, and reports through out, until in ends.
// Options.CompactCommand has to run it.
func Compact(fs diskio.FS, in io.Reader, out io.Writer) error { return compact.Serve(fs, in, out) }
