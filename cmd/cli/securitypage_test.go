package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"millrace/test/brokertest"
)

// ownHost returns a loopback address that no other test uses.
func ownHost(t *testing.T) string {
	host, _, _ := net.SplitHostPort(brokertest.NewCluster(t, 1).Nodes[0].Addr)
	return host
}

// Each section of docs/security.md runs in a shell, with a wait wherever a reader would wait for a broker.
func TestSecurityPageRunsAsItStands(t *testing.T) {
	brokertest.Long(t)
	page, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	for section := range strings.SplitSeq(string(page), "\n## ") {
		script, started := "", 0
		for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
			for line := range strings.Lines(block[1]) {
				if strings.HasSuffix(line, " &\n") {
					started++
				} else {
					script += fmt.Sprintf("until [ $(grep -c 'broker ready' log) = %d ]; do sleep 0.05; done\n", started)
				}
				script += line
			}
		}
		if title, _, _ := strings.Cut(section, "\n"); script != "" {
			t.Run(title, func(t *testing.T) { runScript(t, script) })
		}
	}
}

func runScript(t *testing.T, script string) {
	t.Parallel()
	dir := t.TempDir()
	program, _ := os.Executable()
	if err := os.Symlink(program, dir+"/millrace"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-ec",
		"exec >>log 2>&1\ntrap 'kill -9 $(jobs -p); wait' EXIT\n"+strings.ReplaceAll(script, "localhost", ownHost(t)))
	shell.Dir, shell.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	shell.Env = []string{childVariable + "=1", "PATH=" + dir + ":" + os.Getenv("PATH"), "MILLRACE_ADMIN_LISTEN=127.0.0.1:0"}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	err := shell.Run()
	log, _ := os.ReadFile(dir + "/log")
	t.Logf("%s", log)
	if err != nil {
		t.Fatal(err)
	}
}
