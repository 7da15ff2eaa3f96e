package old

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/internal/launch"
	"millrace/test/clients/e2e"
)

const setUpWithin = 15 * time.Minute

// program is an old client.
type program struct {
	name    string
	part    string // of setup.sh, "" for none
	command []string
	env     []string
	codecs  []string
	old     []string // what /api/old-clients must list for it
}

func programs(sarama string) []program {
	in := func(name string) string { return filepath.Join(e2e.Cache(), name) }
	java := []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", in("old_java") + ":" + in("old_java") + "/*", "OldClient"}
	python := []string{in("old_python/bin/python"), "-B", "clients/kafka_python.py"}
	all := []string{"none", "gzip", "snappy", "lz4"}
	return []program{
		{"kafka-clients-0.10.2", "old_java", java, nil, all, []string{"Produce v2", "Fetch v3"}},
		{"sarama", "", []string{sarama}, nil, all, []string{"OffsetCommit v1"}},
		{"sarama-as-0.10.2", "", []string{sarama}, []string{"API_VERSION=0.10.2.0"}, all, []string{"Produce v2", "Fetch v3", "OffsetCommit v1"}},
		{"kafka-node", "old_node", []string{"node", "clients/kafka_node.js"}, []string{"NODE_PATH=" + in("old_node/node_modules")},
			all[:2], []string{"Produce v2", "Fetch v2"}},
		{"kafka-python", "old_python", python, nil, all, nil}, // It takes the broker for Kafka 1.0, and so needs no removed version.
		{"kafka-python-as-0.10.1", "old_python", python, []string{"API_VERSION=0.10.1"}, all, []string{"Produce v2", "Fetch v3"}},
	}
}

// install returns the programs that can run here.
func install(t *testing.T) (available []program) {
	ctx, cancel := context.WithTimeout(t.Context(), setUpWithin)
	defer cancel()
	sarama := filepath.Join(t.TempDir(), "sarama")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", sarama, "./sarama").CombinedOutput(); err != nil {
		t.Fatalf("build sarama: %v\n%s", err, out)
	}
	report := t.Logf
	if os.Getenv("MILLRACE_TEST_E2E_ALL") != "" {
		report = t.Errorf
	}
	for _, p := range programs(sarama) {
		if p.part != "" {
			cmd := exec.CommandContext(ctx, "../setup/setup.sh", p.part)
			cmd.WaitDelay = 5 * time.Second
			if out, err := cmd.CombinedOutput(); err != nil {
				report("NOT RUN %s: %s (%v)", p.name, strings.TrimSpace(string(out)), err)
				continue
			}
		}
		available = append(available, p)
	}
	return available
}

// start runs the program until the client is closed. It is killed at the end of the test.
func (p program) start(t *testing.T, addrs []string) *client {
	cmd := exec.CommandContext(t.Context(), p.command[0], p.command[1:]...)
	cmd.Args = append(append(cmd.Args, strings.Join(addrs, ","), p.name), topics()...)
	cmd.Env = append(os.Environ(), p.env...)
	log, logErr := os.Create(filepath.Join(t.TempDir(), "log"))
	cmd.Stderr = log
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	check(t, errors.Join(logErr, inputErr, outputErr))
	check(t, cmd.Start())

	c, answers := &client{name: p.name, codecs: p.codecs}, make(chan string, 1)
	var reading sync.WaitGroup
	reading.Go(func() {
		c.scan(output, answers)
		close(answers)
		c.exit(cmd.Wait())
	})
	t.Cleanup(func() {
		reading.Wait()
		log.Close()
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", p.name, launch.LogTail(log.Name(), 3000))
		}
	})
	c.send = func(b batch) error {
		line := fmt.Sprint(b.topic, " ", b.number, " ", b.codec)
		for _, r := range b.records {
			line += " " + r.key + " " + r.value
		}
		defer time.AfterFunc(patience, func() { cmd.Process.Kill() }).Stop()
		fmt.Fprintln(input, line) // If the program has ended, no answer comes.
		if answer := <-answers; answer != "ok" {
			return errors.New(cmp.Or(answer, "the program has ended"))
		}
		return nil
	}
	c.close = func() {
		input.Close()
		eventually(t, p.name+" exits", func() bool { exited, _ := c.ended(); return exited })
		if _, err := c.ended(); err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
	}
	return c
}

func (c *client) scan(output io.Reader, answers chan<- string) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if line, isRecord := strings.CutPrefix(lines.Text(), "record "); isRecord {
			var r record
			fmt.Sscan(line, &r.topic, &r.number, &r.offset, &r.key, &r.value) // A garbled record fails the comparison with the log.
			c.receive(r)
		} else {
			answers <- lines.Text()
		}
	}
}
