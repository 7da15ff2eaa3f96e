//go:build sim

package brokertest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/cmd/broker"
	"millrace/cmd/cli"
	"millrace/cmd/cli/base"
	"millrace/cmd/settings"
	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	"millrace/internal/launch"
	"millrace/objstore/objstoretest"
	"millrace/sim/kernel"
)

// machine is a broker's simulated host. host.go describes the functions that both files have.
type machine struct {
	host *kernel.Host
	disk *disktest.Disk
	log  bytes.Buffer

	// Thresholds apply from the next start; the zero value stands for the defaults.
	Thresholds hotpath.Thresholds
	// FixedStores keeps the real sizes of checkpoints, journal files and the cache of descriptors, which each start otherwise draws.
	FixedStores bool
	// StopTimeout, unless it is 0, replaces the time for which a stop waits for clients and other nodes.
	StopTimeout time.Duration
	// SlowDisk is added to each fsync, and an eighth of it to some writes.
	SlowDisk time.Duration
	// BeforeDiskOperation, if set, is called by the broker's process, and may kill it.
	BeforeDiskOperation func(k disktest.Kind, path string)
	// AfterDisplacing, if set, is called by a process on the broker's host that has removed, renamed or overwritten a segment file. It
	// gets the former path and content, and must not block.
	AfterDisplacing func(path string, before []byte)
	// OnLog, if set, is called by the broker's process with each line of its log, from the level on. It must not block.
	OnLog func(line string)
	// Opened is the broker of the last start, for a walk of its heap. It is nil until that is ready.
	Opened *broker.Broker
}

func tempDir(testing.TB) string { return "/simulated" }

func FreeAddrs(n int) (addrs []string, err error) {
	host := claimSubnet(nil) + ".1"
	for i := range n {
		addrs = append(addrs, fmt.Sprint(host, ":", 9092+i))
	}
	return addrs, nil
}

func claimSubnet(testing.TB) string {
	subnets++
	return fmt.Sprint("127.1.", subnets)
}

var subnets int

// Host returns the broker's host. Each has its own number of CPUs, clock rate and tendency to stall.
func (b *Broker) Host() *kernel.Host {
	if b.host == nil {
		ip, _, _ := net.SplitHostPort(b.Addr)
		h := kernel.NewHost(ip)
		h.CPUs, h.DriftPPM = Pick(1, 2, 3, 4), Pick[int64](0, 100, 10_000)*Pick[int64](-1, 1)
		h.YieldOneIn, h.StallOneIn = Pick[uint64](0, 10, 100), Pick[uint64](0, 300, 3000)
		b.host = h
		b.SetDisk(disktest.New(rand.Uint64()))
	}
	return b.host
}

// Pick returns one of the choices at random.
func Pick[T any](choices ...T) T { return choices[rand.IntN(len(choices))] }

// Disk returns the disk of the broker's host.
func (b *Broker) Disk() *disktest.Disk {
	b.Host()
	return b.disk
}

// FsyncMax is the longest that an operation of a healthy disk takes.
const FsyncMax = 2200 * time.Microsecond

// SetDisk replaces the disk of a broker that is down.
func (b *Broker) SetDisk(d *disktest.Disk) {
	b.Host().Disk, b.disk = d, d
	host := b.host
	d.AfterDisplacing(".msg", func(path string, before []byte) {
		if b.AfterDisplacing != nil && kernel.Self().Host == host {
			kernel.Intervene(func() { b.AfterDisplacing(path, before) })
		}
	})
	d.Before(func(k disktest.Kind, path string) {
		if kernel.Self().Host != host { // The test itself is at work.
			return
		}
		if kernel.OnEventLoop() {
			panic("an event loop waits for the disk: " + path)
		}
		if b.BeforeDiskOperation != nil {
			b.BeforeDiskOperation(k, path)
		}
		if k == disktest.KindSync || k == disktest.KindSyncDir || k == disktest.KindWriteBack {
			time.Sleep(kernel.DiskTime(FsyncMax-rand.N(2*time.Millisecond)) + b.SlowDisk)
		} else if k == disktest.KindWrite && rand.IntN(4) == 0 {
			time.Sleep(kernel.DiskTime(rand.N(200*time.Microsecond)) + b.SlowDisk/8)
		}
	})
}

// CutPower switches the broker's host off. mode decides what remains of the data that was not fsynced.
func (b *Broker) CutPower(mode disktest.CrashMode) {
	b.SetDisk(b.Disk().Crash(mode))
	b.host.CutPower()
}

func (b *Broker) exec(argv []string) error {
	loaded, err := settings.Load(serveFlags(argv), nil)
	if err != nil {
		return err
	}
	terminated, terminate := context.WithCancel(context.Background())
	p, log := &simulatedProcess{terminate: terminate, exitCode: -1}, slog.New(slog.NewTextHandler(nodeLog{b}, nil))
	p.Process = b.Host().Start(func() {
		exitCode := 0
		if err := b.serve(terminated, log, func() (*broker.Broker, error) {
			ctx := hotpath.WithFixedStores(hotpath.With(terminated, b.Thresholds), b.FixedStores)
			opened, err := broker.Open(ctx, loaded, broker.Program{Version: "simulated", Environ: simulatedEnviron}, log)
			b.Opened = opened
			return opened, err
		}); err != nil {
			log.Error("broker exited", "err", err)
			exitCode = 1
		}
		p.exitCode = exitCode
	})
	p.OnExit, b.process, b.Opened = b.disk.EndProcess, p, nil
	return nil
}

var simulatedEnviron = []string{"AWS_ACCESS_KEY_ID=" + objstoretest.KeyID, "AWS_SECRET_ACCESS_KEY=" + objstoretest.KeySecret}

// serveFlags parses the command line that spawn has built.
func serveFlags(argv []string) (f settings.Flags) {
	single := map[string]*string{"--node-id": &f.NodeID, "--peer-listen": &f.PeerListen, "--data-dir": &f.DataDir, "--listen": &f.Listen}
	lists := map[string]*[]string{"--cluster": &f.Cluster, "--set": &f.Set}
	for rest := argv[2:]; len(rest) > 0; rest = rest[2:] {
		if list := lists[rest[0]]; list != nil {
			*list = append(*list, rest[1])
		} else {
			*single[rest[0]] = rest[1]
		}
	}
	return f
}

// serve is `millrace serve` without what concerns a real process: signals, the service manager and the tuning of the runtime.
// It fails if the closed broker keeps a file, since no exit would release that in a program that embeds it.
func (m *machine) serve(terminated context.Context, log *slog.Logger, open func() (*broker.Broker, error)) error {
	b, err := open()
	if err != nil {
		if terminated.Err() != nil {
			return nil
		}
		return err
	}
	log.Info("broker ready")
	var expelled error
	select {
	case expelled = <-b.Expelled():
	case <-terminated.Done():
		b.AwaitTurn()
	}
	stopping, cancel := context.WithTimeout(context.Background(), cmp.Or(m.StopTimeout, 30*time.Second))
	defer cancel()
	if errors.Is(expelled, broker.ErrRemoved) {
		expelled = nil
	}
	err = b.Close(stopping)
	if kept := m.disk.Opens(); err == nil && kept > 0 {
		err = fmt.Errorf("a leak: the broker is closed, and keeps %d descriptors and mappings of files", kept)
	}
	return errors.Join(expelled, err)
}

// RunOn runs main as a process on a host, and waits for its end.
func RunOn(h *kernel.Host, main func() error) (err error) {
	exited := make(chan struct{})
	h.Start(func() { err = main() }).OnExit = func() {
		h.Disk.(*disktest.Disk).EndProcess()
		close(exited)
	}
	<-exited
	return err
}

// Command runs millrace with arguments on a host, and returns its output. A failure takes a second, which paces retries.
func Command(h *kernel.Host, args ...string) (string, error) { return CommandWithInput(h, "", args...) }

// CommandWithInput is Command with a standard input.
func CommandWithInput(h *kernel.Host, input string, args ...string) (string, error) {
	var out bytes.Buffer
	err := RunOn(h, func() error {
		exitCode := cli.Run(&base.App{Args: args, In: strings.NewReader(input), Out: &out, Err: &out, Environ: simulatedEnviron})
		Note("millrace %q exited with %d: %s", args, exitCode, &out)
		if exitCode == 0 {
			return nil
		}
		time.Sleep(time.Second)
		return fmt.Errorf("millrace %q exited with %d: %s", args, exitCode, &out)
	})
	return out.String(), err
}

type nodeLog struct{ b *Broker }

func (l nodeLog) Write(line []byte) (int, error) {
	text := line[bytes.Index(line, []byte("level="))+len("level=") : len(line)-1]
	Note("%s %s", l.b.host.Addr, text)
	if l.b.OnLog != nil {
		l.b.OnLog(string(text))
	}
	return l.b.log.Write(line)
}

func (b *Broker) stopped() bool  { return true }
func (b *Broker) awaitUnlocked() {}
func (b *Broker) Log() string    { return b.log.String() }

func (b *Broker) empty(dir string) error {
	return errors.Join(b.Disk().RemoveAll(dir), b.disk.SyncDir(tempDir(nil)))
}

func (b *Broker) LogTail(bytesMax int) string {
	return string(b.log.Bytes()[max(0, b.log.Len()-bytesMax):])
}

// ExitCode returns the status of a broker that has exited, or -1 if it was killed.
func (b *Broker) ExitCode() int { return b.process.ExitCode() }

type simulatedProcess struct {
	*kernel.Process
	terminate func()
	exitCode  int
}

func (p *simulatedProcess) ExitCode() int { return p.exitCode }

func (p *simulatedProcess) Signal(signal syscall.Signal) error {
	switch signal {
	case syscall.SIGTERM:
		p.terminate()
	case syscall.SIGSTOP:
		p.Pause()
	case syscall.SIGCONT:
		p.Resume()
	default:
		return fmt.Errorf("the simulation has no signal %v", signal)
	}
	return nil
}

func (p *simulatedProcess) Stop(grace time.Duration) error {
	p.terminate()
	if !within(grace, func() bool { return !p.Alive() }) {
		return fmt.Errorf("the broker did not stop within %v", grace)
	}
	if p.exitCode > 0 {
		return fmt.Errorf("the broker stopped with status %d", p.exitCode)
	}
	return nil
}

func (p *simulatedProcess) AwaitReadyz(adminAddr string, timeout time.Duration) error {
	if !within(timeout, func() bool { return !p.Alive() || launch.Ready(adminAddr) }) {
		return fmt.Errorf("the broker was not ready within %v", timeout)
	}
	if !p.Alive() {
		return fmt.Errorf("the broker exited with status %d", p.exitCode)
	}
	return nil
}

func within(timeout time.Duration, cond func() bool) bool {
	for began := time.Now(); !cond(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > timeout {
			return false
		}
	}
	return true
}
