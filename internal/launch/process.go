// Package launch runs brokers as child processes for the tests and benchmarks. It treats a broker as a black box: a command
// line, a log file and a readiness check.
package launch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// ErrExited is returned by AwaitReady if the process exits first.
var ErrExited = errors.New("the broker exited before it was ready")

// Options describe a process to start.
type Options struct {
	Argv    []string
	LogFile string // Standard output and standard error are appended to this file.
	// KeepEnv is a prefix of MILLRACE_ variables to pass on. The others are removed, since a broker would read them as settings.
	KeepEnv string
	// OwnGroup starts a new process group, so that a Ctrl-C at the terminal reaches only the parent.
	OwnGroup bool
	// OwnThread starts the process from a dedicated thread, which no other goroutine can terminate. Otherwise it is started from
	// the caller's thread, and inherits any seccomp filter of that thread.
	OwnThread bool
	// SetUpThread, if not nil, implies OwnThread and first runs on that thread, for example to set the CPU affinity that the
	// process inherits. The thread is discarded afterwards.
	SetUpThread func() error
}

// Process is one run of a broker. It is killed if the parent dies. Its methods are safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// Start starts a process, and does not wait for it to be ready.
func Start(o Options) (*Process, error) {
	log, err := os.OpenFile(o.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // The child has its own descriptor.
	p := &Process{cmd: exec.Command(o.Argv[0], o.Argv[1:]...), exited: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		kept := o.KeepEnv != "" && strings.HasPrefix(v, o.KeepEnv)
		return strings.HasPrefix(v, "MILLRACE_") && !kept
	})
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: o.OwnGroup}
	if o.OwnThread || o.SetUpThread != nil {
		started := make(chan error)
		go p.runOnOwnThread(o.SetUpThread, started)
		if err := <-started; err != nil {
			return nil, err
		}
		return p, nil
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go p.wait()
	return p, nil
}

// runOnOwnThread holds its thread for the life of the process, because Pdeathsig fires when the starting thread exits.
func (p *Process) runOnOwnThread(setUpThread func() error, started chan<- error) {
	runtime.LockOSThread()
	if setUpThread == nil {
		// Only a modified thread exits with this goroutine. Ending any other would kill the processes that it started earlier.
		defer runtime.UnlockOSThread()
	} else if err := setUpThread(); err != nil {
		started <- err
		return
	}
	err := p.cmd.Start()
	started <- err
	if err == nil {
		p.wait()
	}
}

func (p *Process) wait() {
	_ = p.cmd.Wait() // ExitCode reports the result.
	close(p.exited)
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Alive reports whether the process is still running.
func (p *Process) Alive() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// ExitCode waits for the process to exit and returns its status, or -1 if a signal killed it.
func (p *Process) ExitCode() int {
	<-p.exited
	return p.cmd.ProcessState.ExitCode()
}

// AwaitReady polls ready, at intervals that grow to pollMax, until it returns true. It returns ErrExited if the process exits
// first, and the cause of ctx if that is done first, in which case the process keeps running.
func (p *Process) AwaitReady(ctx context.Context, pollMax time.Duration, ready func() bool) error {
	for wait := 5 * time.Millisecond; !ready(); wait += time.Millisecond {
		select {
		case <-p.exited:
			return ErrExited
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(min(wait, pollMax)):
		}
	}
	return nil
}

// Signal sends a signal to the process.
func (p *Process) Signal(signal syscall.Signal) error { return p.cmd.Process.Signal(signal) }

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // This fails only if the process has already exited.
	<-p.exited
}

// Stop sends SIGTERM and waits for the process to exit, killing it after grace. It returns an error unless the exit status is 0.
func (p *Process) Stop(grace time.Duration) error {
	_ = p.Signal(syscall.SIGTERM) // This fails only if the process has already exited.
	select {
	case <-p.exited:
	case <-time.After(grace):
		p.Kill()
		return fmt.Errorf("the broker did not stop within %v of SIGTERM", grace)
	}
	if code := p.ExitCode(); code != 0 {
		return fmt.Errorf("exit status %d after SIGTERM", code)
	}
	return nil
}

// LogTail returns the last bytesMax bytes of a log file as valid UTF-8, or the error's text if the file cannot be read.
func LogTail(file string, bytesMax int) string {
	log, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	log = bytes.TrimSpace(log[max(0, len(log)-bytesMax):])
	return string(bytes.ToValidUTF8(log, []byte("?")))
}
