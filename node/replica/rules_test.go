package replica

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"millrace/sim/anchor"
	"millrace/sim/overlay"
)

// rule is a piece of the product's source without which the simulation must fail. An anchor of its name marks it there.
type rule struct {
	name string
	seed uint64 // a history that needs the rule; if the simulation changes, the search continues from here
}

// scripted is the seed of a rule that one of the TestScripted histories needs.
const scripted = 1 << 63

var rules = []rule{
	{"acks wait for the ISR", 0},
	{"watermark waits for proposed members", 1313},
	{"the watermark stands below min.insync", 0},
	{"proposal stands until the epoch rises", 11},
	{"leader epoch in pulls", 93},
	{"broker epoch in pulls", 43},
	{"numbered pulls", 16},
	{"new session is unproven", scripted},
	{"a follower below the log start begins again", 18},
	{"restart above the log end", scripted},
	{"restart without overlap", 1470},
	{"no restart of eligible replicas", 279},
	{"restart after a missed removal", scripted},
	{"an old copy that missed tombstones is copied again", scripted},
	{"divergence by epoch", 9},
	{"divergence by offset", 3},
	{"tombstone bound", 103},
	{"one proposal at a time", scripted},
	{"join at the epoch start", 46},
	{"join at the watermark", 24},
	{"join reads the watermark again", scripted},
	{"join under load", 13},
	{"handover drains", 3},
	{"handover holds acks", 3},
	{"handover holds while proposed", scripted},
	{"a stalled follower leaves early", scripted},
	{"a sick leader leaves the ISR", scripted},
	{"probation", scripted},
	{"no probation for a needed follower", scripted},
	{"others must have kept up", scripted},
	{"a slow leader ejects nobody", scripted},
	{"an ejection leaves enough replicas", scripted},
	{"a withdrawal leaves enough replicas", scripted},
	{"heirs are in sync", scripted},
	{"a slow follower holds up its leader", scripted},
	{"a needed follower stays while it advances", scripted},
	{"a needed follower joins while it advances", scripted},
	{"no handover to a follower that lags", scripted},
	{"successors need a lease", scripted},
	{"successors need a newer state", scripted},
	{"successors only for a fenced broker", scripted},
	{"successors lead", scripted},
	{"hearsay never goes back", scripted},
	{"a successor has a newer epoch", scripted},
	{"a successor has an address", scripted},
	{"numbered answers", 2},
	{"a copy inherits what was purged", scripted},
	{"one answer per pull", scripted},
	{"cut to the own end of the epoch", 9},
	{"no cut into what was cleaned", scripted},

	{"the ELR keeps complete replicas", 0},
	{"ELR ends at min.insync", 13},
	{"ELR follows min.insync", 22},
	{"last known ELR", 55},
	{"only eligible leaders", 0},
	{"only live leaders", 0},
	{"a replica that lost data is not eligible", 0},
	{"a restart begins a new leader epoch", 2},
	{"late registration", 4},
	{"partition epoch in ISR changes", 43},
	{"broker epoch in ISR changes", 2916},
	{"no fenced ISR members", 15},
	{"refusal raises the partition epoch", 135},
	{"last replica cannot resign", 93},
	{"new epoch after a resignation", 31},
	{"partition epoch in elections", 23869},
	{"unclean election ends the ELR", 9},
	{"reassignment waits for new replicas", 0},
	{"reassignment keeps eligible replicas", 20},
	{"reassignment keeps logs to compare", 930},
	{"reassignment waits for the handover", 3},
	{"new epoch after a removal", 32},

	{"comparison waits for the ELR", 0},
	{"comparison waits for the last known ELR", 55},
	{"comparison waits for every tail", 365},
	{"comparison by epoch", 396},

	{"a disk is suspect between slow operations", scripted},
	{"a pending probe makes a disk suspect", scripted},
	{"an idle leader's disk is probed", scripted},
	{"a busy leader's disk is not probed", scripted},
	{"an evacuated disk is probed", scripted},
	{"a busy disk is not stalled", scripted},
	{"a trickle is no progress", scripted},
	{"bursts are no progress", scripted},
	{"reads excuse no write for long", scripted},
	{"the page cache is no progress", scripted},
	{"an overtaken read hangs", scripted},
	{"busy peers replace only a disk that hangs", scripted},
	{"a disk stays sick between slow operations", scripted},
	{"lasting shortages outweigh a check", scripted},
	{"one bad file fails no directory", scripted},
	{"a directory proves itself writable", scripted},
	{"a relapse delays the return", scripted},
	{"a lost link takes several rounds", scripted},
	{"an election restarts the rounds", scripted},
	{"no lost link to oneself", scripted},
	{"no lost link while the Raft log waits", scripted},
}

// TestRulesAreNeeded builds the simulation and the tests of the verdicts once, from an overlay that puts a switch around every rule.
func TestRulesAreNeeded(t *testing.T) {
	sources, dirs := switchedSources(t)
	if os.Getenv("MILLRACE_TEST_RULES") == "" {
		t.Skip("run by make test-model-rules")
	}

	simulation := buildWith(t, sources, ".")
	// Package verdict imports this one, so its own tests show that its rules are needed.
	verdicts := buildWith(t, sources, "../health/verdict")

	failure := regexp.MustCompile(`seed (\d+) violates .*|FAIL: TestScripted\w+`)
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			program, tests := simulation, "^TestSimulation$"
			if filepath.Base(dirs[r.name]) == "verdict" {
				program = verdicts
			}
			if r.seed == scripted {
				tests = "^TestScripted"
			}
			run := func(off, seed, histories string) ([]byte, error) {
				command := exec.CommandContext(t.Context(), program, "-test.run", tests)
				command.Env = append(os.Environ(),
					"MILLRACE_SIM_RULE_OFF="+off, "MILLRACE_TEST_SEED="+seed, "MILLRACE_TEST_HISTORIES="+histories)
				return command.CombinedOutput()
			}
			out, err := run(r.name, fmt.Sprint(r.seed), "20000")
			found := failure.FindStringSubmatch(string(out))
			if found == nil {
				t.Fatalf("no history needs this rule (%v): %s", err, out)
			}
			t.Log(found[0])
			if _, err := run("", found[1], "1"); err != nil {
				t.Fatal("the history fails with the rule too")
			}
		})
	}
}

// switchedSources returns the files with a switch at every rule, and the directory of each rule.
func switchedSources(t *testing.T) (sources overlay.Overlay, dirs map[string]string) {
	root, err := filepath.Abs("../..")
	check(t, err)
	anchors, err := anchor.Find(root)
	check(t, err)

	dirs = map[string]string{}
	for _, r := range rules {
		check(t, anchors.Each(anchor.Rule, r.name, func(a *anchor.Anchor) error {
			dirs[r.name] = a.Dir()
			return a.Switch()
		}))
	}

	sources = overlay.Overlay{}
	anchors.AddTo(sources)
	return sources, dirs
}

func buildWith(t *testing.T, sources overlay.Overlay, pkg string) (program string) {
	dir := t.TempDir()
	index, err := sources.Write(dir)
	check(t, err)

	program = filepath.Join(dir, "simulation")
	build := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", index, "-c", "-o", program, pkg)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return program
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
