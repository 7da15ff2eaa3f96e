//go:build !sim

package brokertest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/diskio"
	"millrace/internal/launch"
)

// machine is where a broker runs. Here that is the host of the test; simulated.go has the same functions for the simulation.
type machine struct{}

func tempDir(t testing.TB) string { return t.TempDir() }

// FreeAddrs returns n loopback addresses that no other test, in any process, gets until this process exits.
func FreeAddrs(n int) ([]string, error) { return launch.FreeAddrs(n) }

// ClientOptions returns the options that every client of franz-go needs on this machine.
func ClientOptions() []kgo.Opt { return nil }

// claimSubnet reserves 127.x.y.0/24 against other tests, in any process, by listening on its last address.
func claimSubnet(t testing.TB) string {
	t.Helper()
	const triesMax = 5
	for try := 1; ; try++ {
		subnet := fmt.Sprintf("127.%d.%d", 1+rand.IntN(254), rand.IntN(256))
		claim, err := net.Listen("tcp", subnet+".254"+peerPort)
		if err == nil {
			t.Cleanup(func() { claim.Close() })
			return subnet
		}
		if try == triesMax {
			t.Fatal(err)
		}
	}
}

func (b *Broker) exec(argv []string) error {
	if err := os.MkdirAll(b.DataDir, 0o755); err != nil {
		return err
	}
	p, err := launch.Start(launch.Options{Argv: argv, LogFile: b.DataDir + ".log"})
	if err == nil {
		b.process, b.Pid = p, p.PID()
	}
	return err
}

// stopped reports whether all threads of the process have stopped after SIGSTOP.
func (b *Broker) stopped() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", b.Pid))
	for _, path := range threads {
		stat, err := os.ReadFile(path)
		if err == nil && !strings.Contains(string(stat), ") T ") && !strings.Contains(string(stat), "(iou-") {
			return false
		}
	}
	return true
}

// awaitUnlocked waits until the compaction processes of a killed broker have exited, so that its files can be removed.
func (b *Broker) awaitUnlocked() {
	for dir := range strings.SplitSeq(cmp.Or(b.settings["log.dirs"], b.DataDir), ",") {
		path := filepath.Join(dir, "broker.lock")
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if lock, err := diskio.Plain().Lock(path); err == nil {
			lock.Close()
		}
	}
}

// empty removes the content of a directory, which may be a mount point.
func (machine) empty(dir string) error {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// LogTail returns the last bytes of what the broker wrote to its log.
func (b *Broker) LogTail(bytesMax int) string { return launch.LogTail(b.DataDir+".log", bytesMax) }

// Log returns what the broker has logged in all its runs.
func (b *Broker) Log() string {
	raw, err := os.ReadFile(b.DataDir + ".log")
	if err != nil {
		return err.Error()
	}
	return string(raw)
}
