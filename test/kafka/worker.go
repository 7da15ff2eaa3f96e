package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// job and event are the messages to and from harness/common/Worker.java.
type job struct {
	ClassName string `json:"className"`
	Methods   string `json:"methods"` // a regular expression
	Log       string `json:"log"`
}

type event struct {
	Event   string       // plan, start, result or done
	Methods []string     // plan: the methods that will run
	Method  string       // start and result
	Cases   []caseResult // result
	Spoiled bool         // done: the JVM should not be used again
}

// isolate runs a command with a loopback interface and a temporary directory in memory of its own. The command is the first process
// of a PID namespace, so its brokers end with it.
const isolate = `ip link set lo up && mount -t tmpfs tmpfs "$0" && cd "$0" && exec "$@"`

// worker is a JVM that runs one class after the other. It is started on demand.
type worker struct {
	program string
	limit   time.Duration

	version string
	process *exec.Cmd
	jobs    io.WriteCloser
	pipe    *os.File
	events  *json.Decoder
}

func (w *worker) start(version string) error {
	dir, err := filepath.Abs(harnessDir(version))
	if err != nil {
		return err
	}
	classpath, err := os.ReadFile(filepath.Join(dir, "classpath"))
	if err != nil {
		return err
	}
	jar, tmp, program := filepath.Join(dir, "harness.jar"), filepath.Join(dir, "tmp"), w.program
	if program != "" {
		if program, err = filepath.Abs(program); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(tmp, 0o755); err != nil {
		return err
	}
	// Mockito cannot attach its agent later, to the first process of a namespace.
	mockito := regexp.MustCompile(`[^:]*/mockito-core-[^:]*\.jar`).Find(classpath)
	// Little of the tests' code runs often enough to repay the optimizing compiler, and the verifier would load much of the broker.
	process := exec.Command("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", isolate, tmp,
		"java", "-XX:TieredStopAtLevel=1", "-XX:ReservedCodeCacheSize=200m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmn256m", "-Xmx2g",
		"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:-PrintWarnings",
		"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED",
		"-Djava.io.tmpdir="+tmp, "-Dlog4j2.configurationFile=classpath:log4j2.properties", "-javaagent:"+jar+"="+program,
		"-javaagent:"+string(mockito), "-cp", jar+":"+strings.TrimSpace(string(classpath)), "harness.Worker")
	read, write, err := os.Pipe()
	if err != nil {
		return err
	}
	defer write.Close()
	process.Stdout, process.Stderr, process.ExtraFiles = os.Stderr, os.Stderr, []*os.File{write}
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if w.jobs, err = process.StdinPipe(); err == nil {
		err = process.Start()
	}
	if err != nil {
		return errors.Join(err, read.Close())
	}
	w.version, w.process, w.pipe, w.events = version, process, read, json.NewDecoder(read)
	return nil
}

func (w *worker) stop() {
	if w.process == nil {
		return
	}
	// A JVM that ends by itself is waited for, so that its CPU time is counted. Whether it had to be killed does not matter.
	process := w.process
	kill := time.AfterFunc(time.Second, func() { _ = process.Process.Kill() })
	_ = w.jobs.Close()
	_ = process.Wait()
	kill.Stop()
	_ = w.pipe.Close()
	w.process = nil
}

// run passes the plan and the results of a job to record. If a case hangs or ends the JVM, its method fails and the job ends early.
func (w *worker) run(ctx context.Context, version string, j job, record func(event) error) error {
	if w.version != version {
		w.stop()
	}
	if w.process == nil {
		if err := w.start(version); err != nil {
			return fmt.Errorf("start a JVM: %w", err)
		}
	}
	pipe := w.pipe
	defer context.AfterFunc(ctx, func() { _ = pipe.Close() })() // The read below then fails.
	err := json.NewEncoder(w.jobs).Encode(j)
	planned, running := false, ""
	for err == nil {
		var e event
		if err = errors.Join(pipe.SetReadDeadline(time.Now().Add(w.limit)), w.events.Decode(&e)); err != nil {
			break
		}
		switch e.Event {
		case "start":
			running = e.Method
		case "done":
			if e.Spoiled {
				w.stop()
			}
			return nil
		default:
			planned, running = true, ""
			if err := record(e); err != nil {
				return err
			}
		}
	}
	w.stop()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !planned:
		return fmt.Errorf("no JVM has taken the class (%w): see %s; the tests need unshare, ip and user namespaces", err, j.Log)
	case running == "":
		return nil
	}
	why := "the JVM has ended"
	if errors.Is(err, os.ErrDeadlineExceeded) {
		why = "no result after " + w.limit.String()
	}
	return record(event{Event: "result", Method: running, Cases: []caseResult{{Status: failed, Errors: []string{why}}}})
}
