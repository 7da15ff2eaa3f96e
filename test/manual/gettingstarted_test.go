package manual

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/test/brokertest"
)

// gettingStartedWithin leaves time for two builds on a busy machine.
const gettingStartedWithin = 15 * time.Minute

// The commands run in one shell, in the page's order. Where the page shows output, the shell waits for it, as a reader would.
func TestGettingStartedRunsAsItStands(t *testing.T) {
	_, err := brokertest.Binary() // It makes the cached result of this test depend on the program's source.
	brokertest.Want(t, "build", err, nil)
	log := filepath.Join(t.TempDir(), "log")
	script := fmt.Sprintf("exec >>'%s' 2>&1\n", log)
	for _, block := range regexp.MustCompile("(?s)```(sh|text)\n(.*?)\n```").FindAllStringSubmatch(readPage(t, "getting-started.md"), -1) {
		if block[1] == "sh" {
			script += block[2] + "\n"
		} else {
			script += fmt.Sprintf("for try in $(seq 1200); do grep -qxF '%[1]s' '%[2]s' && break; sleep 0.1; done\ngrep -qxF '%[1]s' '%[2]s'\n", block[2], log)
		}
	}
	script += `test -z "$(jobs -pr)"` // The page has stopped all that it started.

	// A loopback address of its own keeps the page's ports free.
	host, _, _ := net.SplitHostPort(brokertest.NewCluster(t, 1).Nodes[0].Addr)
	ctx, cancel := context.WithTimeout(t.Context(), gettingStartedWithin)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-ec", strings.ReplaceAll(script, "localhost", host))
	shell.Dir = freshSource(t)
	shell.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") || strings.HasPrefix(v, "MAKE") })
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	brokertest.Want(t, "start", shell.Start(), nil)
	err = shell.Wait()
	if err != nil {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // The nodes may still run.
	}

	out, _ := os.ReadFile(log)
	t.Logf("%s", out)
	brokertest.Want(t, "the page's commands", err, nil)
}

// freshSource returns a directory that looks like a new clone, so that the page's builds and data stay out of the real one.
func freshSource(t *testing.T) string {
	root, err := brokertest.Root()
	brokertest.Want(t, "root", err, nil)
	entries, err := os.ReadDir(root)
	brokertest.Want(t, "list", err, nil)

	dir := t.TempDir()
	for _, entry := range entries {
		if name := entry.Name(); !slices.Contains([]string{".git", "bin", "tmp", "examples"}, name) {
			brokertest.Want(t, "link", os.Symlink(filepath.Join(root, name), filepath.Join(dir, name)), nil)
		}
	}
	brokertest.Want(t, "copy", os.CopyFS(filepath.Join(dir, "examples/go"), os.DirFS(filepath.Join(root, "examples/go"))), nil)
	return dir
}
