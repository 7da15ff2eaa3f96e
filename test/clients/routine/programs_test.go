package routine

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/internal/launch"
	"millrace/test/clients/e2e"
)

// guarantee is what a producer's settings promise while leaders move. While they stay, every record must be stored once.
type guarantee int

const (
	leaderOnly  guarantee = iota // With acks=1, an election may lose acknowledged records.
	atLeastOnce                  // With acks=all, a retry may store a record twice.
	idempotent                   // Each record is stored once, and in order.
)

// library is a client library and the program that uses it.
type library struct {
	name      string
	command   []string
	byDefault guarantee
	hasOption bool // Idempotence is an option, which a second producer sets.
	unordered bool // Sends that overlap have no order.
}

// install builds or installs the programs of all libraries.
func install(t *testing.T) []library {
	dir := t.TempDir()
	built := func(name string) string { return filepath.Join(dir, name) }
	cached := func(name string) string { return filepath.Join(e2e.Cache(), name) }
	for _, command := range [][]string{
		{"../setup/setup.sh", "java", "python", "node"},
		{"go", "build", "-o", dir, "./franz", "./kafkago", "./sarama"},
		{"go", "build", "-o", built("sarama-1.45"), "-modfile=../setup/sarama-1.45.mod", "./sarama"},
		{"javac", "-proc:none", "-cp", cached("java/lib/*"), "-d", dir, "clients/Routine.java"},
	} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, out)
		}
	}

	classPath := []string{dir} // With all the jars, most of the start would go to Log4j.
	for _, name := range []string{"kafka-clients", "slf4j-api", "snappy-java"} {
		jars, _ := filepath.Glob(cached("java/lib/" + name + "-*.jar"))
		classPath = append(classPath, jars...)
	}
	java := []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-cp", strings.Join(classPath, ":"), "Routine"}
	python := func(script string) []string { return []string{cached("venv/bin/python"), "-B", "clients/" + script} }
	node := []string{"env", "NODE_PATH=" + cached("node/node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1", "node", "clients/kafkajs.js"}
	return []library{
		{name: "java", command: java, byDefault: idempotent},
		{name: "franz-go", command: []string{built("franz")}, byDefault: idempotent},
		{name: "kafka-python", command: python("kafka_python.py"), byDefault: idempotent},
		{name: "librdkafka", command: python("confluent.py"), byDefault: atLeastOnce, hasOption: true},
		{name: "aiokafka", command: python("aio.py"), byDefault: leaderOnly, hasOption: true},
		{name: "kafkajs", command: node, byDefault: atLeastOnce, hasOption: true, unordered: true},
		{name: "kafka-go", command: []string{built("kafkago")}, byDefault: atLeastOnce},
		{name: "sarama", command: []string{built("sarama")}, byDefault: leaderOnly, hasOption: true},
		{name: "sarama-1.45", command: []string{built("sarama-1.45")}, byDefault: leaderOnly, hasOption: true},
	}
}

// process is a run of a library's program.
type process struct {
	cmd   *exec.Cmd
	input io.WriteCloser
	log   string
	done  chan struct{} // It is closed once the program has ended and all its lines were handled.
}

// start runs the program until it is closed or the test ends. handle gets the words of each line that it prints.
func (l library) start(t *testing.T, dir string, handle func(words []string), args ...string) *process {
	cmd := exec.CommandContext(t.Context(), l.command[0], slices.Concat(l.command[1:], args)...)
	log, logErr := os.CreateTemp(dir, args[2]+"."+args[0]+".*.log")
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	check(t, errors.Join(logErr, inputErr, outputErr))
	defer log.Close()
	cmd.Stderr = log
	check(t, cmd.Start())

	p := &process{cmd: cmd, input: input, log: log.Name(), done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if words := strings.Fields(lines.Text()); len(words) > 1 {
				handle(words)
			}
		}
		cmd.Wait()
	}()
	t.Cleanup(func() { <-p.done })
	return p
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// close ends the input, and kills a program that does not end then.
func (p *process) close() {
	p.input.Close()
	defer time.AfterFunc(patience, p.kill).Stop()
	<-p.done
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.done
}

func (p *process) logEnd() string { return "the end of its log:\n" + launch.LogTail(p.log, 1500) }
