package brokertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/internal/launch"
)

// Broker is a running broker under test.
type Broker struct {
	Addr      string // host:port of its plaintext listener
	AdminAddr string // host:port of its admin listener; "" for an external broker
	DataDir   string // "" for an external broker
	Pid       int    // of the running process; 0 for an external broker

	settings map[string]string
	process  process
	wrapper  []string // a command that executes the broker
	machine
}

// process is a launch.Process, or a simulated one.
type process interface {
	Alive() bool
	ExitCode() int
	AwaitReadyz(adminAddr string, timeout time.Duration) error
	Signal(syscall.Signal) error
	Stop(grace time.Duration) error
	Kill()
}

// Outside returns the address of the external broker that the tests should use, or "".
func Outside() string { return os.Getenv("MILLRACE_TEST_BROKER") }

// Start runs a fresh broker with the given settings in its own directory, and waits until it is ready. The broker is killed
// when the test ends. If the settings include "listeners", Addr is meaningless. An external broker is used as it is, and the
// test is skipped unless that broker has all the requested settings.
func Start(t testing.TB, settings map[string]string) *Broker {
	t.Helper()
	if addr := Outside(); addr != "" {
		skipUnlessSet(t, settings)
		return &Broker{Addr: addr}
	}
	b, err := Launch(tempDir(t), settings)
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
			t.Skipf("the external broker runs without %s=%s", key, value)
		}
	}
}

// Launch is like Start, without a test; the caller must call End. dir is created if it is missing, and is not removed.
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
	return b, b.start(binary)
}

// start starts the process on b's addresses and directory, and returns when it is ready.
func (b *Broker) start(binary string) error {
	if err := b.spawn(binary); err != nil {
		return err
	}
	return b.awaitReady()
}

// spawn starts the process without waiting for it.
func (b *Broker) spawn(binary string, flags ...string) error {
	var settings []string
	if backend := os.Getenv("MILLRACE_TEST_BACKEND"); backend != "" && b.settings["millrace.io.backend"] == "" {
		settings = append(settings, "millrace.io.backend="+backend)
	}
	for key, value := range b.settings {
		settings = append(settings, key+"="+value)
	}
	argv := slices.Concat(b.wrapper, []string{binary, "serve"}, flags, launch.ServeFlags(b.DataDir, b.Addr, b.AdminAddr, settings))
	if err := b.exec(argv); err != nil {
		return fmt.Errorf("start %s: %w", binary, err)
	}
	return nil
}

// Ready reports whether /readyz currently reports that the broker is ready.
func (b *Broker) Ready() bool { return launch.Ready(b.AdminAddr) }

func (b *Broker) awaitReady() error {
	if err := b.process.AwaitReadyz(b.AdminAddr, Patience); err != nil {
		b.End()
		return fmt.Errorf("%w:\n%s", err, b.LogTail(4000))
	}
	return nil
}

// Alive reports whether the process is running. An external broker always counts as running.
func (b *Broker) Alive() bool {
	if b.process == nil {
		return Outside() != ""
	}
	return b.process.Alive()
}

// Restart starts the broker again on the same directory and addresses, after Stop or Kill.
func (b *Broker) Restart(t testing.TB) {
	t.Helper()
	skipOutside(t, "a restart")
	binary, err := Binary()
	if err == nil {
		err = b.start(binary)
	}
	if err != nil {
		t.Fatalf("restart: %v", err)
	}
}

// Stop stops the broker with SIGTERM and waits for a clean exit.
func (b *Broker) Stop(t testing.TB) {
	t.Helper()
	skipOutside(t, "a clean stop")
	if err := b.process.Stop(Patience); err != nil {
		t.Fatalf("%v:\n%s", err, b.LogTail(4000))
	}
}

// Kill kills the broker with SIGKILL.
func (b *Broker) Kill(t testing.TB) {
	t.Helper()
	skipOutside(t, "a kill")
	b.End()
}

// End kills the process, if one is running, and waits for it to exit.
func (b *Broker) End() {
	if b.process == nil {
		return
	}
	b.process.Kill()
	b.awaitUnlocked()
}

// SkipOnKafka skips the test if it runs against an external broker. It is for behaviour in which this broker improves on Apache
// Kafka.
func (b *Broker) SkipOnKafka(t testing.TB, why string) {
	t.Helper()
	if Outside() != "" {
		t.Skip("better than Apache Kafka: " + why)
	}
}

func skipOutside(t testing.TB, what string) {
	t.Helper()
	if Outside() != "" {
		t.Skipf("needs %s, and the broker is external", what)
	}
}
