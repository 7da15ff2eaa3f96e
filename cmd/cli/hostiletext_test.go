package cli

import (
	"bytes"
	"context"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
)

const (
	hostileID      = "g\xff\x1b[2J\u009b\u202e\t\n"
	hostilePrinted = `g\xff\x1b[2J\u009b\u202e\x09\x0a`
	hostileJSON    = `g\\xff\u001b[2J\u009b\u202e\t\n`
)

// harmless checks that output is safe for a terminal and contains all of want.
func harmless(t *testing.T, output string, want ...string) {
	t.Helper()
	if !utf8.ValidString(output) || strings.ContainsAny(output, "\x1b\u009b\u202e") {
		t.Errorf("unescaped text in %.500q", output)
	}
	for _, w := range want {
		if !strings.Contains(output, w) {
			t.Errorf("no %s in %.500q", w, output)
		}
	}
}

func TestHostileGroupIDsStayApart(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir(), "--set", "millrace.admin.write=true")
	b.must("", "topic", "create", "a")
	for _, id := range []string{"g\xff", "g\xfe", `g\x5cxff`, hostileID, "$(id)"} {
		harmless(t, b.must("", "group", "reset-offsets", id, "--topic", "a", "--to-earliest", "--execute", "--json"))
	}
	quoted := []string{`"g\\xff"`, `"g\\xfe"`, `"g\\x5cxff"`}
	harmless(t, b.http("GET", "/metrics", ""), quoted...)
	harmless(t, b.http("GET", "/api/groups", ""), quoted...)
	harmless(t, b.must("", "group", "list", "--json"), quoted...)
	harmless(t, b.must("", "group", "list"), `g\xff `, `g\xfe `, `g\x5cxff `, hostilePrinted)
	if _, offered, _ := run(t, "", "__complete", "group", "delete", "--broker", b.Listeners, ""); offered != ":4\n" {
		t.Errorf("shell completion offers %q", offered)
	}

	b.http("POST", "/api/group/delete", `{"id": "g\\xfe"}`)
	harmless(t, b.must("", "config", "set", "group", hostileID, "consumer.session.timeout.ms=50000"), hostilePrinted)
	harmless(t, b.must("", "config", "describe", "group", hostilePrinted), "50000")
	harmless(t, b.must("", "group", "delete", hostilePrinted, `g\xff`, "$(id)"), hostilePrinted)
	if left := b.must("", "group", "list"); strings.Count(left, "\n") != 2 || !strings.Contains(left, `g\x5cxff`) {
		t.Errorf("after deleting the other groups: %q", left)
	}
	for _, command := range []string{"group describe", "group delete", "topic create",
		"topic describe", "topic delete", "config describe topic"} {
		_, out, errOut := run(t, "", append(strings.Fields(command), hostileID, "--broker", b.Listeners)...)
		harmless(t, out+errOut, `\x1b[2J`)
	}
}

func TestLongGroupIDsKeepMetricsSmall(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	b.must("", "topic", "create", "a")
	for _, last := range []string{"1", "2"} {
		b.must("", "group", "reset-offsets", strings.Repeat("注", 10_000)+last, "--topic", "a", "--to-earliest", "--execute")
	}
	metrics := b.http("GET", "/metrics", "")
	if series := strings.Count(metrics, "millrace_group_lag{"); series != 2 {
		t.Errorf("%d series of lag for two groups", series)
	}

	// The groups' health adds further series once it has been judged.
	for line := range strings.Lines(metrics) {
		if repeats := strings.Count(line, "注"); repeats > 500 {
			t.Errorf("%.40s has %d characters of an id", line, repeats)
		}
	}
}

func TestHostileMemberIsEscaped(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir(), "--set", "group.initial.rebalance.delay.ms=0")
	b.must("", "topic", "create", "a")
	b.must("one\n", "produce", "a")
	member, err := kgo.NewClient(kgo.SeedBrokers(b.Listeners), kgo.ConsumeTopics("a"),
		kgo.ConsumerGroup(hostileID), kgo.ClientID(hostileID), kgo.InstanceID(hostileID))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := member.PollFetches(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	for _, view := range []string{"--members", "--state", "--state=false"} {
		harmless(t, b.must("", "group", "describe", hostileID, view), hostilePrinted)
	}
	harmless(t, b.must("", "group", "describe", hostileID, "--json"), `"client_id": "`+hostileJSON)
	harmless(t, b.http("GET", "/api/group?id="+url.QueryEscape(hostilePrinted), ""), `"instance_id":"`+hostileJSON)
	harmless(t, b.http("GET", "/api/clients", ""), hostileJSON)
}

func TestHostilePayloadIsEscapedOnTerminalOnly(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	const records = "\x1b[2J\u009b=\u202e\nk=\xff\x00\n"
	b.must("", "topic", "create", "a")
	b.must(records, "produce", "a", "--key-separator", "=")
	if got := b.must("", "consume", "a", "--key-separator", "="); got != records {
		t.Errorf("a pipe got %q", got)
	}
	harmless(t, b.http("GET", "/api/records?topic=a", ""), `\u009b`)
	for _, flag := range []string{"--key-separator==", "--format=json"} {
		var out bytes.Buffer
		Run(&base.App{Args: []string{"consume", "a", flag, "--broker", b.Listeners, "--timeout", "1m"},
			Out: &out, Err: io.Discard, OutTerminal: true})
		harmless(t, out.String(), `\u009b`, `\u202e`)
	}
}

func TestHostileDirectoryName(t *testing.T) {
	t.Parallel()
	dirs := filepath.Join(t.TempDir(), "d\xff\x1b1") + "," + filepath.Join(t.TempDir(), "d\xff\x1b2")
	b := servePiped(t, dirs)
	b.must("", "topic", "create", "a")
	harmless(t, b.http("GET", "/metrics", ""), "millrace_disk_free_bytes{", `d\\xff\\x1b2`)
	harmless(t, b.must("", "shard", "list"), `d\xff\x1b`)
	harmless(t, b.must("", "config", "describe", "broker", "1"), `d\xff\x1b`)
	b.cmd.Process.Kill()
	b.cmd.Wait()
	first, _, _ := strings.Cut(dirs, ",")
	_, out, errOut := run(t, "", "inspect", "--data-dir", first)
	harmless(t, out+errOut, `d\xff\x1b1`)
}

func TestCmdlineHidesSecrets(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir(), "--set=num.partitions=7654")
	if got := b.http("GET", "/debug/pprof/cmdline", ""); strings.Contains(got, pipedToken) || strings.Contains(got, "=7654") ||
		!strings.Contains(got, "\x00serve\x00") {
		t.Errorf("the command line is %q", got)
	}
}
