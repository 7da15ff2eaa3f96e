package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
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

	"millrace/internal/launch"
	"millrace/test/clients/broker"
)

const (
	repository = "../../.."

	// exampleWithin is reached only if something is broken.
	exampleWithin = 3 * time.Minute

	// noRebalanceDelay saves each consumer the 3 s that an empty group waits for further members.
	noRebalanceDelay = "group.initial.rebalance.delay.ms=0"
)

// examples runs the programs of docs/applications.md against an open broker, and against the cluster of docs/security.md.
func (r *run) examples(t *testing.T) {
	binary := os.Getenv("MILLRACE")
	if binary == "" {
		t.Skip("needs brokers of its own, and MILLRACE does not name their binary")
	}
	programs := r.buildExamples(t)

	for name, start := range map[string]func(*testing.T, string) []string{"open": startOpenBroker, "secured": startSecuredCluster} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := start(t, binary)
			// The consumers share one group, so each begins with its own record only if the one before it has committed.
			for _, program := range programs {
				t.Run(program.Name, func(t *testing.T) { runExample(t, program, env) })
			}
		})
	}
}

// buildExamples returns the examples whose runtime is installed. TestEndToEnd reports the runtimes that are not.
func (r *run) buildExamples(t *testing.T) []Client {
	dir := t.TempDir()
	sources := filepath.Join(repository, "examples")
	mustRun(t, exec.Command("go", "build", "-C", filepath.Join(sources, "go"), "-o", filepath.Join(dir, "orders")))
	programs := []Client{{Name: "go", Command: []string{filepath.Join(dir, "orders")}}}

	if _, gone := r.missing["apache-kafka"]; !gone {
		jars := clientJars(t)
		mustRun(t, exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", dir,
			filepath.Join(sources, "java", "Orders.java")))
		java := []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir + ":" + jars, "Orders"}
		programs = append(programs, Client{Name: "java", Command: java})
	}
	if _, gone := r.missing["confluent-kafka"]; !gone {
		python := []string{filepath.Join(Cache(), "venv", "bin", "python"), "-B", filepath.Join(sources, "python", "orders.py")}
		programs = append(programs, Client{Name: "python", Command: python})
	}
	return append(programs, programs[0]) // Once more, to see that the last consumer has committed.
}

// clientJars returns the class path of Kafka's client alone, without the broker's and the tools' libraries that lie beside it.
func clientJars(t *testing.T) string {
	var jars []string
	for _, name := range []string{"kafka-clients", "slf4j-api", "lz4-java", "snappy-java", "zstd-jni"} {
		found, _ := filepath.Glob(filepath.Join(Cache(), "java", "lib", name+"-*.jar"))
		if len(found) == 0 {
			t.Fatalf("setup.sh has not installed %s", name)
		}
		jars = append(jars, found...)
	}
	return strings.Join(jars, ":")
}

func mustRun(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// runExample produces a record, and expects the consumer to print only that record and to stop at SIGTERM.
func runExample(t *testing.T, program Client, env []string) {
	ctx, cancel := context.WithTimeout(t.Context(), exampleWithin)
	defer cancel()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program.Command[0], slices.Concat(program.Command[1:], args)...)
		cmd.Env = append(os.Environ(), env...)
		return cmd
	}
	mustRun(t, command("produce", "order-1", t.Name()))

	var stderr strings.Builder
	consumer := command("consume")
	consumer.Stderr = &stderr
	stdout, err := consumer.StdoutPipe()
	if err == nil {
		err = consumer.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewReader(stdout)
	first, _ := lines.ReadString('\n') // A failure shows in what was printed.
	consumer.Process.Signal(syscall.SIGTERM)
	rest, _ := io.ReadAll(lines)
	err = consumer.Wait()
	const jvmAfterSIGTERM = 128 + int(syscall.SIGTERM)
	if consumer.ProcessState.ExitCode() == jvmAfterSIGTERM {
		err = nil
	}
	if got, want := first+string(rest), "order-1 "+t.Name()+"\n"; got != want || err != nil {
		t.Errorf("the consumer printed %q, want %q; it ended with %v:\n%s", got, want, err, &stderr)
	}
}

// startOpenBroker returns the environment in which the examples reach a new broker.
func startOpenBroker(t *testing.T, binary string) []string {
	b, err := broker.New(binary, t.TempDir(), "", noRebalanceDelay)
	if err == nil {
		err = b.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)

	mustRun(t, exec.Command(binary, "topic", "create", "orders", "--partitions", "3", "--broker", b.Addr))
	return []string{"KAFKA_BROKERS=" + b.Addr}
}

// startSecuredCluster returns the environment in which the examples reach three new nodes as the user of docs/security.md.
func startSecuredCluster(t *testing.T, binary string) []string {
	dir := t.TempDir()
	shell := func(script string) {
		ctx, cancel := context.WithTimeout(t.Context(), exampleWithin)
		defer cancel()
		cmd := exec.CommandContext(ctx, "bash", "-ec", `millrace() { "$0" "$@"; }`+"\n"+script, binary)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		cmd.WaitDelay = time.Second
		mustRun(t, cmd)
	}

	// Each node has a loopback address of its own, so that all can use the same three reserved ports.
	free, err := launch.FreeAddrs(3)
	if err != nil {
		t.Fatal(err)
	}
	port := func(i int) string {
		_, port, _ := net.SplitHostPort(free[i])
		return port
	}
	clientPort, peerPort, adminPort := port(0), port(1), port(2)
	shell(fmt.Sprintf("millrace secure --cluster 127.0.0.1:%[1]s,127.0.0.2:%[1]s,127.0.0.3:%[1]s --port %s", peerPort, clientPort))

	var awaits []func() error
	for i := 1; i <= 3; i++ {
		nodeDir := filepath.Join(dir, "secure", fmt.Sprint("node", i))
		log := filepath.Join(nodeDir, "log")
		node, err := launch.Start(launch.Options{LogFile: log, Argv: []string{
			binary, "serve", "--config", filepath.Join(nodeDir, "broker.properties"), "--data-dir", filepath.Join(nodeDir, "data"),
			"--set", fmt.Sprintf("millrace.admin.listen=https://127.0.0.%d:%s", i, adminPort), "--set", noRebalanceDelay,
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			node.Kill()
			if t.Failed() {
				t.Logf("end of the log of node %d:\n%s", i, launch.LogTail(log, 2000))
			}
		})
		awaits = append(awaits, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), exampleWithin)
			defer cancel()
			ready := func() bool { return strings.Contains(launch.LogTail(log, 1<<20), "broker ready") }
			return node.AwaitReady(ctx, 50*time.Millisecond, ready)
		})
	}
	for _, await := range awaits {
		if err := await(); err != nil {
			t.Fatal(err)
		}
	}

	shell("millrace cluster status --wait 1m --client-config secure/admin.properties\n" + addApplicationScript(t))
	password, err := os.ReadFile(filepath.Join(dir, "anna.password"))
	if err != nil {
		t.Fatal(err)
	}
	return []string{
		"KAFKA_CONFIG=" + filepath.Join(dir, "anna.properties"),
		"KAFKA_BROKERS=127.0.0.1:" + clientPort, "KAFKA_CA=" + filepath.Join(dir, "secure", "ca.pem"),
		"KAFKA_USER=anna", "KAFKA_PASSWORD=" + strings.TrimSpace(string(password)),
	}
}

// addApplicationScript returns the commands with which docs/security.md creates the topic, the user and its ACLs.
func addApplicationScript(t *testing.T) (script string) {
	page, err := os.ReadFile(filepath.Join(repository, "docs", "security.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(page), "\n### Add an application\n")
	if !found {
		t.Fatal(`docs/security.md has no section "Add an application"`)
	}
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	return script
}
