package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/test/brokertest"
)

// exported runs commands whose only way to a cluster is the variable that names a client config.
type exported struct {
	*secured
	ran []string
}

// interrupter ends a command once it has printed a text.
type interrupter struct {
	io.Writer
	at     string
	cancel func()
}

func (w interrupter) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(w.at)) {
		w.cancel()
	}
	return w.Writer.Write(p)
}

// tuneBegins is what tune prints once it can read the brokers' CPU time. The search itself would take minutes.
const tuneBegins = "searching for"

func (e *exported) run(line string) (code int, text string) {
	e.ran = append(e.ran, "millrace "+line+" ")
	ctx, cancel := context.WithCancel(e.Context())
	defer cancel()

	var out, errOut bytes.Buffer
	code = Run(&base.App{
		Args: strings.Fields(strings.ReplaceAll(line, "DIR", e.dir)), Context: ctx,
		In: strings.NewReader("typed\n"), Out: &out, Err: interrupter{&errOut, tuneBegins, cancel},
		Environ: []string{remote.ConfigVariable + "=" + e.dir + "/exported.properties"},
	})
	return code, out.String() + errOut.String()
}

func (e *exported) want(code int, pattern, line string) {
	e.Helper()
	if got, text := e.run(line); got != code || !regexp.MustCompile("(?s)"+pattern).MatchString(text) {
		e.Errorf("%s: code %d, want %d and %q:\n%s", line, got, code, pattern, text)
	}
}

func (e *exported) await(pattern, line string) {
	e.Helper()
	brokertest.Eventually(e.T, line+" prints "+pattern, func() bool {
		code, text := e.run(line)
		return code == 0 && regexp.MustCompile("(?s)"+pattern).MatchString(text)
	})
}

// startSecuredCluster runs three nodes from the files of `millrace secure`.
func startSecuredCluster(t *testing.T) (e *exported, nodes []*exec.Cmd) {
	e = &exported{secured: &secured{T: t, dir: t.TempDir(), host: ownHost(t)}}
	e.secured.want(0, "node3", "", fmt.Sprintf("secure --dir DIR --port 21100 --cluster %s:21201,%[1]s:21202,%[1]s:21203", e.host))
	e.write("exported.properties", strings.ReplaceAll(e.read("admin.properties"), e.host, "SASL_SSL://"+e.host))
	for n := 1; n <= 3; n++ {
		cmd := exec.Command(os.Args[0], "serve", "--config", fmt.Sprintf("%s/node%d/broker.properties", e.dir, n),
			"--data-dir", fmt.Sprint(e.dir, "/data", n), "--node-id", fmt.Sprint(n), "--set", "millrace.admin.write=true")
		cmd.Env = append(os.Environ(), childVariable+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
		nodes = append(nodes, cmd)
	}
	e.await("", "cluster status --wait 2m")
	return e, nodes
}

func TestEveryCommandFindsASecuredClusterByTheVariableAlone(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	e, nodes := startSecuredCluster(t)
	e.write("topic.yaml", "apiVersion: kafka.strimzi.io/v1beta2", "kind: KafkaTopic", "metadata: {name: applied}",
		"spec: {config: {retention.ms: 3 days}}")
	load := workloadFile(t, "")

	// A command that fails here does so for a reason that only the cluster can know.
	for _, c := range []struct {
		code          int
		pattern, line string
	}{
		{0, "created", "topic create orders --partitions 3"},
		{0, "created", "topic create single --partitions 3 --replication-factor 1"},
		{0, "altered", "topic alter orders --config retention.ms=7d"},
		{0, "orders", "topic list"},
		{0, "retention.ms=604800000", "topic describe orders"},
		{0, "", "topic elect orders"},
		{0, "", "produce orders"},
		{0, "", "produce single"},
		{0, "typed", "consume orders --group billing"},
		{0, "billing", "group list"},
		{0, "orders", "group describe billing"},
		{0, "orders", "group reset-offsets billing --topic orders --to-earliest"},
		{0, "", "group delete-offsets billing --topic orders:0"},
		{1, "nobody", "group delete nobody"},
		{0, "START", "topic delete-records orders --before end"},
		{0, "changed", "config set topic orders segment.bytes=16MiB"},
		{0, `min.insync.replicas +2 `, "config describe topic orders min.insync.replicas"},
		{0, "changed", "config delete topic orders segment.bytes"},
		{0, "created", "user create anna"},
		{0, "changed", "user passwd anna"},
		{0, "anna", "user list"},
		{0, "ALLOW", "acl allow --user anna --producer --topic orders"},
		{0, "DENY", "acl deny --user anna --operation read --topic orders"},
		{0, "anna", "acl list"},
		{0, "ALLOW", "acl delete --user anna"},
		{0, "set", "quota set --user anna producer_byte_rate=10MiB/s"},
		{0, "10485760", "quota list"},
		{0, "deleted", "quota delete --user anna"},
		{0, "deleted", "user delete anna"},
		{0, "applied", "apply -f DIR/topic.yaml"},
		{0, "259200000", "export topics"},
		{0, "deleted", "topic delete applied"},
		{0, "", "transaction list"},
		{0, "", "transaction find-hanging"},
		{1, "TRANSACTIONAL_ID_NOT_FOUND|no transaction", "transaction describe none"},
		{1, "TRANSACTIONAL_ID_NOT_FOUND|no transaction", "transaction abort none"},
		{0, "orders", "shard list"},
		{1, "data1", "shard move orders 0 /none --node 1"},
		{1, "data1", "cluster drain 1 /none"},
		{0, "", "cluster balance"},
		{0, "", "cluster pins"},
		{0, "level", "cluster upgrade"},
		{1, "object store", "cluster upload"},
		{1, "node 9", "cluster remove 9"},
		{1, "node 9", "cluster maintenance begin 9"},
		{1, "node 9", "cluster maintenance end 9"},
		{0, "", fmt.Sprintf("cluster shrink --keep %s:21201,%[1]s:21202,%[1]s:21203", e.host)},
		{0, "there is no mirror", "mirror status"},
		{1, "no mirror", "mirror promote --all"},
		{1, "no mirror", "mirror acknowledge --all"},
		{1, "refused", "mirror start PLAINTEXT://" + e.host + ":21300"},
		{0, "orders", "top --interval 1s"},
		{0, `"findings"`, "diagnose --seconds 1 --json"},
		{0, `"nodes": \[(.*"cpu_cores"){3}`, "bench run " + load + " --json"},
		{1, tuneBegins, "tune " + load},
	} {
		e.want(c.code, c.pattern, c.line)
	}
	e.wantDoctor("ok +advertised addresses.*ok +partitions: 0 offline")
	e.wantAllRan(rootCommand(&base.App{}))

	e.await(`^TOPIC.*AFFECTED\n$`, "topic list --under-replicated-partitions")
	nodes[2].Process.Kill()
	e.await(`\norders +3 +3 +3\n`, "topic list --at-min-isr-partitions")
	e.want(0, `\norders +3 +3 +3\nsingle +3 +1 +1\n`, "topic list --under-replicated-partitions")
	e.want(0, `AFFECTED\nsingle +3 +1 +1\n$`, "topic list --unavailable-partitions")
	e.want(0, `^\[\s*{\s*"topic": "single",[^{]*"affected_partitions": \[\s*\d\s*\]`, "topic list --under-min-isr-partitions --json")
	e.want(0, `^single .*3 partitions.*OFFSETS\n\d +- [^\n]*\n(\D|$)`, "topics --describe --unavailable-partitions")
	e.wantDoctor("warning +state of node 3: fenced")

	nodes[0].Process.Kill()
	nodes[1].Process.Kill()
	e.wantDoctor("warning +brokers: none could be asked.*(no broker answers|cannot connect)")
}

// wantDoctor waits for a finding. It ignores the exit code, which depends on the host.
func (e *exported) wantDoctor(pattern string) {
	e.Helper()
	brokertest.Eventually(e.T, "doctor prints "+pattern, func() bool {
		_, text := e.run("doctor --data-dir DIR")
		return regexp.MustCompile("(?s)" + pattern).MatchString(text)
	})
}

// wantAllRan fails for each command that takes a client config and has not been run.
func (e *exported) wantAllRan(cmd *cobra.Command) {
	path := cmd.CommandPath() + " "
	startsItsOwn := path == "millrace bench compare " // It loads a running cluster only if a flag says so.
	ran := slices.ContainsFunc(e.ran, func(line string) bool { return strings.HasPrefix(line, path) })
	if cmd.Flags().Lookup("client-config") != nil && !ran && !startsItsOwn {
		e.Errorf("%s was not run: add it to this test", path)
	}
	for _, sub := range cmd.Commands() {
		e.wantAllRan(sub)
	}
}

func TestBenchRunsWithoutTheFiguresThatItMayNotRead(t *testing.T) {
	t.Parallel()
	guarded := serve(t, t.TempDir(), "--set", "millrace.admin.token=a-token-of-some-length")
	wantOutput(t, 0, "CPUs and disks are not measured: admin endpoint", "bench run "+workloadFile(t, "")+" -b plaintext://"+guarded.address)
}
