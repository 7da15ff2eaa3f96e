package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/meta/cluster"
)

func TestWrongAdvertisedAddressIsNamed(t *testing.T) {
	const nowhere = "127.0.0.1:1"
	c := serve(t, t.TempDir(), "--advertise", nowhere, "--set", "millrace.bootstrap.topics=a:3:1")
	f := func(wantCode int, want string, args ...string) {
		t.Helper()
		code, out, errOut := run(t, "x\n", append(args, "--broker", c.address, "--timeout", "2s")...)
		text := out + errOut
		if code != wantCode || !strings.Contains(text, want) || !strings.Contains(text, "advertises "+nowhere+" (connection refused)") ||
			!strings.Contains(text, "--advertise "+c.address) || strings.Contains(text, "--timeout") || strings.Contains(text, "cluster remove") {
			t.Errorf("%q: code %d, want %d and %q in\n%s", args, code, wantCode, want, text)
		}
	}
	f(1, "", "produce", "a")
	f(1, "", "consume", "a")
	f(1, "", "consume", "a", "--group", "g")
	f(0, "warning", "topic", "list")
	f(0, "feature level "+fmt.Sprint(cluster.LevelMax), "cluster", "status")
	f(1, "serious  advertised addresses", "doctor", "--data-dir", t.TempDir())

	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("bootstrap.servers="+c.address), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	Run(&base.App{Args: []string{"doctor", "--data-dir", t.TempDir(), "--timeout", "2s"}, Out: &out, Err: &out,
		Environ: []string{remote.ConfigVariable + "=" + file}, Context: t.Context()})
	if !strings.Contains(out.String(), "warning  advertised addresses") {
		t.Errorf("a cluster that only the environment names must get a warning:\n%s", &out)
	}
}

func TestAdvertisedAddressOfAnotherClusterIsRefused(t *testing.T) {
	other := serve(t, t.TempDir(), "--set", "millrace.bootstrap.topics=a")
	c := serve(t, t.TempDir(), "--advertise", other.address)
	if code, _, errOut := run(t, "", "topic", "create", "b", "--broker", c.address); code != 1 || !strings.Contains(errOut, "another broker") {
		t.Errorf("code %d: %s", code, errOut)
	}
}

func TestBootstrapTopicsAreCreatedOnce(t *testing.T) {
	dir := t.TempDir()
	for _, topics := range []string{"a:3:1:compact,b:1:2,__consumer_offsets:1:1", "a:5:1,b:1:2"} {
		c := serve(t, dir, "--set", "millrace.bootstrap.topics="+topics)
		_, out, _ := run(t, "", "topic", "describe", "a", "--json", "--broker", c.address)
		if strings.Count(out, `"leader":`) != 3 || !strings.Contains(out, "compact") || !strings.Contains(c.text(), `"topic":"b","err"`) {
			t.Errorf("%s:\n%s\n%s", topics, out, c.text())
		}
		c.end(syscall.SIGTERM)
	}
}
