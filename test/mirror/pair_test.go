package mirror

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// pair is a source, and the cluster that mirrors the topics with a prefix.
type pair struct {
	t        *testing.T
	src, dst *side
	prefix   string
	flags    []string // of each command
}

// parallel begins a test that leaves the shared Apache Kafka running. A test that kills its nodes begins with exclusive.
func parallel(t *testing.T) {
	bt.Long(t)
	t.Parallel()
}

func exclusive(t *testing.T) {
	bt.Long(t)
	if kafka == nil {
		t.Parallel()
	}
}

// clusterTurns is a semaphore that keeps a small host from running so many nodes that they time each other out.
var clusterTurns = make(chan struct{}, 2)

// clustered begins a test with several millrace nodes.
func clustered(t *testing.T) {
	clusterTurns <- struct{}{}
	t.Cleanup(func() { <-clusterTurns })
}

// ownSource begins a test whose source has to be millrace.
func ownSource(t *testing.T) {
	if kafka != nil {
		t.Skip("needs a source of its own")
	}
	parallel(t)
}

func newPair(src *side, nodes int, settings ...string) *pair {
	return &pair{
		src.t,
		src,
		newMillrace(src.t, nodes, append(settings, "millrace.admin.write=true", "log.cleaner.backoff.ms=100")...),
		bt.FreshName("m") + "-",
		nil,
	}
}

// single is a pair of single brokers with one topic on the source.
func single(t *testing.T, partitions int32, configs ...string) (*pair, string) {
	p := newPair(newSource(t, 1), 1)
	return p, p.topic("t", partitions, configs...)
}

func (p *pair) topic(name string, partitions int32, configs ...string) string {
	p.src.create(p.prefix+name, partitions, configs...)
	return p.prefix + name
}

func (p *pair) adminAddr() string {
	for _, b := range p.dst.brokers {
		if b.Alive() {
			return b.AdminAddr
		}
	}
	return p.dst.brokers[0].AdminAddr
}

func millrace(t *testing.T, args ...string) *exec.Cmd {
	binary, err := bt.Binary()
	must(t, err)
	return exec.CommandContext(t.Context(), binary, args...)
}

func (p *pair) command(args ...string) *exec.Cmd {
	return millrace(p.t, slices.Concat([]string{"mirror"}, args, p.flags, []string{"--admin", p.adminAddr()})...)
}

func (p *pair) try(code int, pattern string, args ...string) (string, error) {
	cmd := p.command(args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile("(?s)"+pattern).Match(out) {
		return string(out), fmt.Errorf("mirror %s: want exit status %d and %q, got %v:\n%s",
			strings.Join(args, " "), code, pattern, err, out)
	}
	return string(out), nil
}

// timedOut matches the output of a command when the host has stalled beyond one of the mirror's own deadlines.
var timedOut = regexp.MustCompile(`deadline exceeded|i/o timeout|no leader that answers|has no controller|` +
	`repeat the command once|is catching up|are held up|do not follow`)

// want runs a mirror command, and checks its exit status and output. It repeats one that has timed out.
func (p *pair) want(code int, pattern string, args ...string) (out string) {
	p.t.Helper()
	await(p.t, "a command", func() (err error) {
		p.t.Helper()
		out, err = p.try(code, pattern, args...)
		if !timedOut.MatchString(out) {
			must(p.t, err)
		}
		return err
	})
	return out
}

// eventually is like want, but retries. It is for results that take time, and for commands that a recovering cluster may
// refuse.
func (p *pair) eventually(code int, pattern string, args ...string) (out string) {
	p.t.Helper()
	await(p.t, "a command", func() (err error) {
		out, err = p.try(code, pattern, args...)
		return err
	})
	return out
}

func (p *pair) start(flags ...string) string {
	p.t.Helper()
	return p.eventually(0, "mirroring", append([]string{"start", strings.Join(p.src.addrs, ","), "--topics", p.prefix + ".*"}, flags...)...)
}

// states returns the states of the mirror topics, in the order of their names.
func (p *pair) states() []string { return statesAt(p.adminAddr()) }

func statesAt(adminAddr string) (states []string) {
	response, err := (&http.Client{Timeout: bt.Patience}).Get("http://" + adminAddr + "/api/mirror")
	if err != nil {
		return []string{err.Error()}
	}
	defer response.Body.Close()
	var status struct{ Topics []struct{ State string } }
	if err := json.NewDecoder(response.Body).Decode(&status); err != nil {
		return []string{err.Error()}
	}
	for _, t := range status.Topics {
		states = append(states, t.State)
	}
	return states
}

// awaitStates waits for every node, since one that has not learnt of a promotion refuses writes.
func (p *pair) awaitStates(states ...string) {
	p.t.Helper()
	for _, b := range p.dst.brokers {
		await(p.t, "the topics' states", func() error { return equal(statesAt(b.AdminAddr), states) })
	}
}

// caughtUp waits until both sides have the same end offsets.
func (p *pair) caughtUp(names ...string) {
	p.t.Helper()
	for _, name := range names {
		await(p.t, name+" is copied", func() error {
			if _, _, err := p.dst.describe(name); err != nil {
				return err
			}
			ends, err := p.dst.bounds(name, p.dst.admin.ListEndOffsets)
			return cmp.Or(err, equal(ends, p.src.ends(name)))
		})
	}
}

// same waits for the copy to catch up, and compares the records that consumers get at both isolation levels.
func (p *pair) same(names ...string) {
	p.t.Helper()
	p.caughtUp(names...)
	for _, name := range names {
		await(p.t, name+" has the source's log starts", func() error {
			theirs, err := p.src.bounds(name, p.src.admin.ListStartOffsets)
			ours, other := p.dst.bounds(name, p.dst.admin.ListStartOffsets)
			return cmp.Or(err, other, equal(ours, theirs))
		})
		for partition := range int32(len(p.src.ends(name))) {
			for _, committed := range []bool{false, true} {
				// A transaction's marker follows the answer to its commit, and a new leader's high watermark may lag.
				await(p.t, name+" has the source's records", func() error {
					return sameLines(lines(p.dst.read(name, partition, committed)), lines(p.src.read(name, partition, committed)))
				})
			}
		}
	}
}

func sameLines(got, want []string) error {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Errorf("record %d: %w", i, equal(got[i], want[i]))
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("got %d records, want %d", len(got), len(want))
	}
	return nil
}

func wantError(t *testing.T, what string, err, target error, text string) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), text) {
		t.Fatalf("%s: got %v, want %v with %q", what, err, target, text)
	}
}
