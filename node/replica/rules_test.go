package replica

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// rule is a piece of the product's source without which the simulation must fail.
type rule struct {
	name string
	seed uint64 // a history that needs the rule; if the simulation changes, the search continues from here
	file string
	code string // occurs once in the file
	how  string // the format that wraps code in a switch
}

// scripted is the seed of a rule that one of the TestScripted histories needs.
const scripted = 1 << 63

// The ways to switch code off.
const (
	asTrue  = "(ruleOff == %q || %s)"
	asFalse = "(ruleOff != %q && (%s))"
	skipped = "if ruleOff != %q { %s }"
)

const (
	inCluster    = "../../meta/cluster/"
	inController = "../../meta/controller/"
	inVerdict    = "../health/verdict/" // It imports this package, so its own tests show that its rules are needed.
)

var rules = []rule{
	{"watermark waits for the ISR", 0, "leader.go", "slices.Contains(l.state.ISR, f.NodeID)", asFalse},
	{"watermark waits for proposed members", 1313, "leader.go", "l.proposed != nil", asFalse},
	{"watermark stands below min.insync", 0, "leader.go", "l.UnderMinISR()", asFalse},
	{"proposal stands until the epoch rises", 11, "leader.go", "state.PartitionEpoch != l.state.PartitionEpoch", asTrue},
	{"leader epoch in pulls", 93, "leader.go", "p.Epoch != l.state.LeaderEpoch", asFalse},
	{"broker epoch in pulls", 43, "leader.go", "!image.Current(from)", asFalse},
	{"numbered pulls", 16, "leader.go", "p.Number <= f.number", asFalse},
	{"new session is unproven", scripted, "leader.go", "f.Session, f.LogEnd = from, -1", "if f.Session = from; ruleOff != %q { %s }"},
	{"restart below the log start", 18, "leader.go", "p.Next < start", asFalse},
	{"restart above the log end", scripted, "leader.go", "p.LastEpoch < 0 && p.Next > end", asFalse},
	{"restart without overlap", 1470, "leader.go", "p.LogStart != start", asFalse},
	{"no restart of eligible replicas", 279, "leader.go", "!l.state.Eligible(f.NodeID)", asTrue},
	{"restart after a missed removal", scripted, "leader.go", "l.log.Compacted()", asFalse},
	{"restart below what was purged", scripted, "leader.go", "p.Next < l.log.Purged()", asFalse},
	{"divergence by epoch", 9, "leader.go", "epoch != p.LastEpoch", asFalse},
	{"divergence by offset", 3, "leader.go", "epochEnd < p.Next", asFalse},
	{"tombstone bound", 103, "leader.go", "m.TombstoneBound = min(m.TombstoneBound, f.cleaned)", skipped},
	{"one proposal at a time", scripted, "isr.go", "l.proposed != nil", asFalse},
	{"join at the epoch start", 46, "isr.go", "f.LogEnd >= l.epochStart", asTrue},
	{"join at the watermark", 24, "isr.go", "f.joining && f.LogEnd >= high", "(ruleOff == %q && f.joining || %s)"},
	{"join reads the watermark again", scripted, "isr.go", "_, high, _ = l.log.Offsets()", skipped},
	{"join under load", 13, "isr.go", "f.near", asFalse},
	{"handover drains", 3, "handover.go", "l.confirmed() >= h.barrier", asTrue},
	{"handover holds acks", 3, "handover.go", "l.log.HoldAcks(wanted)", "l.log.HoldAcks(wanted && ruleOff != %q) /* %s */"},
	{"handover holds while proposed", scripted, "handover.go", "l.proposed != nil", asFalse},
	{"a stalled follower leaves early", scripted, "isr.go", "l.oddOneOut(f, now)", asFalse},
	{"a sick leader leaves the ISR", scripted, "isr.go", "change.Leader == l.heir()", asFalse},
	{"probation", scripted, "isr.go", "l.onProbation(f, now)", asFalse},
	{"no probation for a needed follower", scripted, "stall.go", "len(l.state.ISR) >= max(spareMin, l.minISR)", asTrue},
	{"others must have kept up", scripted, "stall.go", "now >= other.healthyFrom", "(%[2]s || ruleOff == %[1]q && other != f)"},
	{"a slow leader ejects nobody", scripted, "stall.go", "|| l.slowDisk", "%[2]s && ruleOff != %[1]q"},
	{"an ejection leaves enough replicas", scripted, "stall.go", "healthy >= max(spareMin, l.minISR)", asTrue},
	{"a withdrawal leaves enough replicas", scripted, "stall.go", "len(others) < max(spareMin, minISR)",
		"(len(others) == 0 || ruleOff != %q && %s)"},
	{"heirs are in sync", scripted, "stall.go", "slices.Contains(state.ISR, id)", asTrue},
	{"a slow follower holds up its leader", scripted, "stall.go", "f.delay(now) > l.stall.Slow() &&", "ruleOff != %q && %s"},
	{"successors need a lease", scripted, "successor.go", "!leased", asFalse},
	{"successors need a newer state", scripted, "successor.go", "image.Version <= heard", asFalse},
	{"successors only for a fenced broker", scripted, "successor.go", "image.Live(asker)", asFalse},
	{"successors lead", scripted, "successor.go", "p.Leader >= 0", asTrue},
	{"hearsay never goes back", scripted, "successor.go", "s.Version <= h.Heard(image)", asFalse},
	{"a successor has a newer epoch", scripted, "successor.go", "s.Epoch > p.LeaderEpoch", asTrue},
	{"a successor has an address", scripted, "successor.go", "image.Live(s.Leader)", asTrue},
	{"numbered answers", 2, "follower.go", "a.Number != f.number", "(f.number == 0 || ruleOff != %q && %s)"},
	{"a copy inherits what was purged", scripted, "follower.go", "log.RaisePurged(m.Purged)", skipped},
	{"one answer per pull", scripted, "follower.go", "a.Kind != Watermarks", asFalse},
	{"cut to the own end of the epoch", 9, "follower.go", "offset = min(a.EpochEnd, ownEnd)",
		"if offset = a.EpochEnd; ruleOff != %q { %s }"},
	{"no cut into what was cleaned", scripted, "follower.go", "offset < log.Cleaned()", asFalse},

	{"ELR", 0, inCluster + "draft.go", "d.transition.elr = without(union(d.transition.elr, d.ISR), isr...)", skipped},
	{"ELR ends at min.insync", 13, inCluster + "draft.go", "d.transition.elr = nil", skipped},
	{"ELR follows min.insync", 22, inCluster + "configs.go", "t.settleAll()", skipped},
	{"last known ELR", 55, inCluster + "draft.go", "d.transition.lastKnown = union(d.transition.lastKnown, []int32{id})", skipped},
	{"only eligible leaders", 0, inCluster + "draft.go", "len(d.Replicas) == 1 && len(d.transition.lastKnown) == 1", asTrue},
	{"only live leaders", 0, inCluster + "draft.go", "d.image.Live(id)", asTrue},
	{"evidence", 0, inCluster + "member.go", "d.disqualify(c.NodeID)", skipped},
	{"new epoch after a restart", 2, inCluster + "member.go", "d.Leader == c.NodeID", asFalse},
	{"late registration", 4, inCluster + "member.go", "previous.Epoch != c.PreviousEpoch", asFalse},
	{"partition epoch in ISR changes", 43, inCluster + "isr.go", "c.PartitionEpoch != d.PartitionEpoch", asFalse},
	{"broker epoch in ISR changes", 2916, inCluster + "isr.go", "!d.image.Current(s)", asFalse},
	{"no fenced ISR members", 15, inCluster + "isr.go", "!d.image.Live(s.NodeID)", asFalse},
	{"refusal raises the partition epoch", 135, inCluster + "isr.go", "d.touched = true", skipped},
	{"last replica cannot resign", 93, inCluster + "isr.go", "!d.image.CanResign(&d.Partition, c.Broker.NodeID)", asFalse},
	{"new epoch after a resignation", 31, inCluster + "isr.go", "d.newEpoch = true", skipped},
	{"partition epoch in elections", 1599, inCluster + "elect.go", "e.PartitionEpoch != d.PartitionEpoch", asFalse},
	{"unclean election ends the ELR", 9, inCluster + "elect.go", "d.transition.elr, d.transition.lastKnown = nil, nil", skipped},
	{"reassignment waits for new replicas", 0, inCluster + "reassign.go", "len(without(p.Adding(), p.ISR...)) > 0", asFalse},
	{"reassignment keeps eligible replicas", 20, inCluster + "reassign.go", "p.Eligible(id)", asFalse},
	{"reassignment keeps logs to compare", 930, inCluster + "reassign.go", "len(p.ELR()) == 0", asFalse},
	{"reassignment waits for the handover", 3, inCluster + "reassign.go", "slices.Contains(removing, d.Leader)", asFalse},
	{"new epoch after a removal", 32, inCluster + "reassign.go", "len(removing) > 0", asFalse},

	{"comparison waits for the ELR", 0, inController + "longestlog.go", "len(p.ELR()) == 0", asTrue},
	{"comparison waits for the last known ELR", 55, inController + "longestlog.go", "!image.Live(id)", asFalse},
	{"comparison waits for every tail", 365, inController + "longestlog.go", "t.Session == image.Broker(id).Session()", asTrue},
	{"comparison by epoch", 396, inController + "longestlog.go", "t.LastEpoch < 0", asTrue},

	{"a disk is suspect between slow operations", scripted, inVerdict + "verdict.go", "now < d.suspectUntil", asFalse},
	{"a pending probe makes a disk suspect", scripted, inVerdict + "verdict.go", "probing > SampleEvery/2", asFalse},
	{"an idle leader's disk is probed", scripted, inVerdict + "verdict.go", "idle && heldUp", asFalse},
	{"a busy leader's disk is not probed", scripted, inVerdict + "verdict.go", "appendedBytes == d.appendedBytes", asTrue},
	{"an evacuated disk is probed", scripted, inVerdict + "verdict.go", "d.Evacuated ||", "ruleOff != %q && %s"},
	{"a busy disk is not stalled", scripted, inVerdict + "progress.go", "p.busyAt = now", skipped},
	{"a trickle is no progress", scripted, inVerdict + "progress.go", "bytes-p.stepBytes >= stepBytes", asTrue},
	{"bursts are no progress", scripted, inVerdict + "progress.go", "p.runSince = now", skipped},
	{"reads excuse no write for long", scripted, inVerdict + "progress.go", "w.Bytes != d.bytes", asTrue},
	{"the page cache is no progress", scripted, inVerdict + "progress.go", "!w.Cached", asTrue},
	{"an overtaken read hangs", scripted, inVerdict + "progress.go", "s.Read.Delay > readStallsMax*time.Duration(stall)", asFalse},
	{"busy peers replace only a disk that hangs", scripted, inVerdict + "verdict.go", "d.hangs && p.DisksWork",
		"(ruleOff == %q && p.DisksWork || %s)"},
	{"a disk stays sick between slow operations", scripted, inVerdict + "verdict.go",
		"d.Sick && now-d.slowAt < time.Duration(d.Stall)", asFalse},
	{"lasting shortages outweigh a check", scripted, inVerdict + "writable.go", "w.strikes >= strikesMax", asFalse},
	{"one bad file fails no directory", scripted, inVerdict + "writable.go", "!shortage", asFalse},
	{"a directory proves itself writable", scripted, inVerdict + "writable.go", "now-w.refusedAt >= w.hold", asTrue},
	{"a relapse delays the return", scripted, inVerdict + "writable.go", "now < w.relapseUntil", asFalse},
	{"a lost link takes several rounds", scripted, inVerdict + "controller.go", "l.rounds < lostRoundsMin",
		"(l.rounds == 0 || ruleOff != %q && %s)"},
	{"an election restarts the rounds", scripted, inVerdict + "controller.go", "id != l.controller",
		"(l.rounds == 0 || ruleOff != %q && %s)"},
	{"no lost link to oneself", scripted, inVerdict + "controller.go", "id == self", asFalse},
	{"no lost link while the Raft log waits", scripted, inVerdict + "controller.go", "!logHealthy", asFalse},
}

// TestRulesAreNeeded builds the simulation and the tests of the verdicts once, from an overlay that puts a switch around every rule.
func TestRulesAreNeeded(t *testing.T) {
	sources := switchedSources(t)
	if os.Getenv("MILLRACE_TEST_RULES") == "" {
		t.Skip("run by make test-model-rules")
	}
	simulation, verdicts := buildWith(t, sources, "."), buildWith(t, sources, inVerdict)
	failure := regexp.MustCompile(`seed (\d+) violates .*|FAIL: TestScripted\w+`)
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			program, tests := simulation, "^TestSimulation$"
			if strings.HasPrefix(r.file, inVerdict) {
				program = verdicts
			}
			if r.seed == scripted {
				tests = "^TestScripted"
			}
			run := func(off, seed, histories string) ([]byte, error) {
				command := exec.CommandContext(t.Context(), program, "-test.run", tests)
				command.Env = append(os.Environ(),
					"MILLRACE_TEST_RULE_OFF="+off, "MILLRACE_TEST_SEED="+seed, "MILLRACE_TEST_HISTORIES="+histories)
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

func switchedSources(t *testing.T) map[string]string {
	sources := map[string]string{}
	for _, r := range rules {
		path, err := filepath.Abs(r.file)
		check(t, err)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			check(t, err)
			sources[path] = string(text)
		}
		if n := strings.Count(sources[path], r.code); n != 1 {
			t.Errorf("rule %q: %s has %q %d times, not once", r.name, r.file, r.code, n)
		}
		sources[path] = strings.Replace(sources[path], r.code, fmt.Sprintf(r.how, r.name, r.code), 1)
		dir := filepath.Dir(path)
		sources[filepath.Join(dir, "ruleoff.go")] = "package " + filepath.Base(dir) +
			`; import "os"; var ruleOff = os.Getenv("MILLRACE_TEST_RULE_OFF")`
	}
	return sources
}

func buildWith(t *testing.T, sources map[string]string, pkg string) (program string) {
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range sources {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		check(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	check(t, err)
	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "simulation")
	check(t, os.WriteFile(overlay, encoded, 0o600))
	build := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-c", "-o", program, pkg)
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
