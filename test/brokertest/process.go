package brokertest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Broker is a running broker under test.
type Broker struct {
	Addr      string // host:port of its plaintext listener
	AdminAddr string // host:port of its admin listener; "" for a broker from outside
	DataDir   string // "" for a broker from outside
	Pid       int    // of the running process; 0 for a broker from outside

	settings map[string]string
	process  *process
	wrapper  []string // a command that executes the broker
}

// process is one life of a broker: the command, and a channel that closes when it has ended.
type process struct {
	cmd   *exec.Cmd
	log   *os.File
	ended chan struct{}
}

// Outside returns the address of a broker from outside that the tests are to use, or "".
func Outside() string { return os.Getenv("MILLRACE_TEST_BROKER") }

// Start runs a fresh broker with the given settings in a directory of its own and waits until it is ready; it
// ends with the test. With "listeners" among the settings Addr means nothing. A broker from outside is used as it is, where the test asks for no other settings than its own.
func Start(t testing.TB, settings map[string]string) *Broker {
	t.Helper()
	if addr := Outside(); addr != "" {
		skipUnlessSet(t, settings)
		return &Broker{Addr: addr}
	}
	b, err := Launch(t.TempDir(), settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.End()
		if t.Failed() {
			t.Logf("end of the broker's log:\n%s", b.LogTail(4000))
		}
	})
	return b
}

func skipUnlessSet(t testing.TB, settings map[string]string) {
	t.Helper()
	have := strings.Split(os.Getenv("MILLRACE_TEST_BROKER_SETTINGS"), ",")
	for key, value := range settings {
		if !slices.Contains(have, key+"="+value) {
			t.Skipf("the broker from outside runs without %s=%s", key, value)
		}
	}
}

// Launch is Start without a test: the caller calls End. dir is made if it is missing and is kept.
func Launch(dir string, settings map[string]string) (*Broker, error) {
	binary, err := Binary()
	if err != nil {
		return nil, err
	}
	addrs, err := FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	b := &Broker{Addr: addrs[0], AdminAddr: addrs[1], DataDir: filepath.Join(dir, "data"), settings: settings}
	return b, b.launch(binary)
}

// launch starts the process on b's addresses and directory and returns when /readyz says so.
func (b *Broker) launch(binary string) error {
	if err := b.spawn(binary); err != nil {
		return err
	}
	return b.awaitReady()
}

// spawn starts the process without waiting for it.
func (b *Broker) spawn(binary string, flags ...string) error {
	args := slices.Concat(b.wrapper, []string{binary, "serve"}, flags)
	if b.settings["millrace.admin.listen"] == "" {
		args = append(args, "--set", "millrace.admin.listen="+b.AdminAddr)
	}
	if b.settings["log.dirs"] == "" {
		args = append(args, "--data-dir", b.DataDir)
	}
	if b.settings["listeners"] == "" {
		args = append(args, "--listen", b.Addr)
	}
	if backend := os.Getenv("MILLRACE_TEST_BACKEND"); backend != "" && b.settings["millrace.io.backend"] == "" {
		args = append(args, "--set", "millrace.io.backend="+backend)
	}
	for key, value := range b.settings {
		args = append(args, "--set", key+"="+value)
	}
	if err := os.MkdirAll(b.DataDir, 0o755); err != nil {
		return err
	}
	log, err := os.OpenFile(b.DataDir+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	p := &process{cmd: exec.Command(args[0], args[1:]...), log: log, ended: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	// What begins with MILLRACE_ is a setting to the broker, and an option of the tests to us.
	p.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") })
	// The broker must not outlive a test binary that is killed or times out.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		log.Close()
		return fmt.Errorf("start %s: %w", binary, err)
	}
	go func() { // ends with the process
		p.cmd.Wait()
		log.Close()
		close(p.ended)
	}()
	b.process, b.Pid = p, p.cmd.Process.Pid
	return nil
}

// Ready reports whether /readyz says so now.
func (b *Broker) Ready() bool {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.AdminAddr + "/readyz")
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func (b *Broker) awaitReady() error {
	deadline := time.After(Patience)
	for wait := 5 * time.Millisecond; !b.Ready(); wait = min(wait+time.Millisecond, 50*time.Millisecond) {
		select {
		case <-b.process.ended:
			return fmt.Errorf("the broker ended before it was ready:\n%s", b.LogTail(4000))
		case <-deadline:
			b.End()
			return fmt.Errorf("the broker was not ready within %v:\n%s", Patience, b.LogTail(4000))
		case <-time.After(wait):
		}
	}
	return nil
}

// Alive says whether the process runs (a broker from outside always does).
func (b *Broker) Alive() bool {
	if b.process == nil {
		return Outside() != ""
	}
	select {
	case <-b.process.ended:
		return false
	default:
		return true
	}
}

// Restart starts the broker again on the same directory and addresses, after Stop or Kill.
func (b *Broker) Restart(t testing.TB) {
	t.Helper()
	skipOutside(t, "a restart")
	binary, err := Binary()
	if err == nil {
		err = b.launch(binary)
	}
	if err != nil {
		t.Fatalf("restart: %v", err)
	}
}

// Stop ends the broker with SIGTERM and waits for a clean exit.
func (b *Broker) Stop(t testing.TB) {
	t.Helper()
	skipOutside(t, "a clean stop")
	b.process.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-b.process.ended:
	case <-time.After(Patience):
		t.Fatalf("the broker did not stop within %v of SIGTERM", Patience)
	}
	if code := b.process.cmd.ProcessState.ExitCode(); code != 0 {
		t.Fatalf("exit status %d after SIGTERM:\n%s", code, b.LogTail(4000))
	}
}

// Kill ends the broker with SIGKILL.
func (b *Broker) Kill(t testing.TB) {
	t.Helper()
	skipOutside(t, "a kill")
	b.End()
}

// End kills the process, if one runs, and waits for its end.
func (b *Broker) End() {
	if b.process == nil {
		return
	}
	b.process.cmd.Process.Kill()
	<-b.process.ended
	b.awaitUnlocked()
}

// SkipOnKafka skips a test of something that this broker does better than Apache Kafka, when it runs against a
// broker from outside.
func (b *Broker) SkipOnKafka(t testing.TB, why string) {
	t.Helper()
	if Outside() != "" {
		t.Skip("better than Apache Kafka: " + why)
	}
}

func skipOutside(t testing.TB, what string) {
	t.Helper()
	if Outside() != "" {
		t.Skipf("needs %s, and the broker is from outside", what)
	}
}

// LogTail returns the last bytes of what the broker wrote to its log.
func (b *Broker) LogTail(bytesMax int) string {
	log := b.Log()
	return strings.TrimSpace(log[max(0, len(log)-bytesMax):])
}

// Log returns what the broker has logged in all its runs.
func (b *Broker) Log() string {
	raw, err := os.ReadFile(b.DataDir + ".log")
	if err != nil {
		return err.Error()
	}
	return string(raw)
}
