// Package guest tests the broker on Debian's kernels. Each test boots one under qemu, and runs itself again in there.
package guest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	bt "millrace/test/brokertest"
)

const (
	// stepVariable is set only in a guest, and says what the test is to do there.
	stepVariable = "MILLRACE_TEST_GUEST_STEP"
	// cutPower is the line with which a guest asks for its end.
	cutPower = "cut the power"
)

// machine is a guest without a network device. Its disks outlast a boot.
type machine struct {
	t    *testing.T
	qemu []string
}

// newMachine makes a disk with default options for each file system. They are /dev/vda, /dev/vdb and so on.
func newMachine(t *testing.T, memoryMiB uint64, fileSystems ...string) *machine {
	kernel := os.Getenv("MILLRACE_TEST_KERNEL")
	if kernel == "" {
		t.Skip("`make test-guest` runs it")
	}
	dir, programs := t.TempDir(), t.TempDir()
	broker, err := bt.Binary()
	must(t, err)
	self, err := os.Executable()
	must(t, err)
	run(t, "cp", broker, filepath.Join(programs, "millrace"))
	run(t, "cp", self, filepath.Join(programs, "test"))
	run(t, "./prepare.sh", kernel, programs, dir)

	// The guest's clock counts instructions, so that slow emulation does not look like a stall.
	m := &machine{t, strings.Fields("-accel tcg -icount shift=0 -nodefaults -display none -serial stdio -no-reboot")}
	m.qemu = append(m.qemu, "-m", fmt.Sprint(memoryMiB), "-kernel", dir+"/vmlinuz", "-initrd", dir+"/initrd")
	for i, kind := range fileSystems {
		image := fmt.Sprintf("%s/disk%d", dir, i)
		run(t, "truncate", "-s", fmt.Sprint(diskBytes), image)
		if kind == "ext4" {
			run(t, "mkfs.ext4", "-q", "-O", "has_journal", image)
		} else {
			run(t, "mkfs."+kind, "-q", image)
		}
		// The host's page cache outlives the guest, so the host need not flush it.
		m.qemu = append(m.qemu, "-drive", "if=virtio,format=raw,cache=unsafe,file="+image)
	}
	return m
}

// boot runs a step of the test in the guest, with further variables, until it has passed or asks for a power cut.
func (m *machine) boot(step string, variables ...string) {
	const quickBoot = "console=ttyS0 loglevel=3 panic=-1 mitigations=off tsc=reliable no_timer_check cryptomgr.notests init_on_alloc=0 " +
		"transparent_hugepage=madvise"
	t := m.t
	line := fmt.Sprintf("%s GOMAXPROCS=2 %s=%s %s -- -test.v -test.timeout=10m -test.run=^%s$",
		quickBoot, stepVariable, step, strings.Join(variables, " "), t.Name())
	qemu := exec.Command("qemu-system-x86_64", append(m.qemu, "-append", line)...)
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	console, err := qemu.StdoutPipe()
	must(t, err)
	must(t, qemu.Start())
	defer qemu.Wait()
	defer qemu.Process.Kill()

	for lines := bufio.NewScanner(console); lines.Scan(); {
		text := lines.Text()
		fmt.Fprintln(t.Output(), "|", text)
		if text == "PASS" || text == cutPower {
			return
		}
	}
	t.Fatalf("the step %q has failed in the guest", step)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// set writes a setting of the guest's kernel.
func set(t *testing.T, path string, value any) {
	t.Helper()
	must(t, os.WriteFile(path, fmt.Append(nil, value), 0))
}
