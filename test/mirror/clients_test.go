package mirror

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// clients returns the directory that test/clients/setup/setup.sh fills. Tests with those clients run beside Apache Kafka only.
func clients(t *testing.T) string {
	if kafka == nil {
		t.Skip("runs in make test-mirror")
	}
	parallel(t)
	if dir := os.Getenv("MILLRACE_CLIENTS_CACHE"); dir != "" {
		return dir
	}
	return filepath.Join(os.Getenv("HOME"), ".cache", "millrace-clients")
}

func javaProgram(t *testing.T) []string {
	jars, classes := filepath.Join(clients(t), "java", "lib", "*"), t.TempDir()
	if out, err := exec.Command("javac", "-proc:none", "-cp", jars, "-d", classes, "testdata/Move.java").CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", classes + ":" + jars, "Move"}
}

func consumeBy(program ...string) consume {
	return func(s *side, group, name, protocol string, n int) ([]string, error) {
		var complaints bytes.Buffer
		cmd := exec.CommandContext(s.ctx(), program[0],
			slices.Concat(program[1:], []string{strings.Join(s.addrs, ","), group, name, protocol, fmt.Sprint(n)})...)
		cmd.Stderr = &complaints
		out, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%s: %w after %d records\n%s", cmd, err, len(strings.Fields(string(out))), &complaints)
		}
		return strings.Fields(string(out)), err
	}
}

func groupsMove(t *testing.T, consume consume) {
	groupsMoveWithLag(t, consume)
	runningGroupIsSwitched(t, consume, "classic") // a KIP-848 member may treat GROUP_ID_NOT_FOUND as fatal
}

func TestX14X16JavaGroupsMove(t *testing.T) {
	groupsMove(t, consumeBy(append(javaProgram(t), "consume")...))
}

func TestX14X16LibrdkafkaGroupsMove(t *testing.T) {
	groupsMove(t, consumeBy(filepath.Join(clients(t), "venv", "bin", "python"), "testdata/move.py"))
}

// The application stops with input left, and resumes on the destination without its local state, which it restores from the
// mirrored changelog.
func TestX14StreamsCountsExactlyOnce(t *testing.T) {
	const words, times = 20, 300
	program := javaProgram(t)
	p, input := single(t, 2)
	output := p.topic("counts", 1)
	feed := func(s *side) {
		for partition := range int32(2) {
			s.produce(input, partition, slices.Repeat(numbered("word", words), times/2)...)
		}
	}
	run := func(s *side, until int) {
		var said bytes.Buffer
		cmd := exec.CommandContext(t.Context(), program[0],
			append(program[1:], "count", strings.Join(s.addrs, ","), p.prefix+"app", input, output, t.TempDir())...)
		cmd.Stdout, cmd.Stderr = &said, &said
		in, err := cmd.StdinPipe()
		must(t, err, cmd.Start())
		await(t, "the counts", func() error { return equal(min(len(s.read(output, 0, true)), until), until) })
		in.Close()
		if cmd.Wait() != nil {
			t.Fatalf("the application failed:\n%s", &said)
		}
	}
	p.start()
	feed(p.src)
	run(p.src, words*times/2)
	feed(p.src)
	p.want(0, "verified: .* in 4 topics", "status", "--verify")
	p.eventually(0, "changelog.*repartition.*the mirror has ended", "promote", "--all") // its member stays until its session ends
	feed(p.dst)
	run(p.dst, 3*words*times)

	var want []string
	for _, word := range numbered("word", words) {
		for count := range 3 * times {
			want = append(want, fmt.Sprint(word, " ", count+1))
		}
	}
	must(t, sameLines(slices.Sorted(slices.Values(valuesOf(p.dst.read(output, 0, true)))), slices.Sorted(slices.Values(want))))
}
