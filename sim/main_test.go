package main

import (
	"flag"
	"io/fs"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const alsoScripts = "|^TestScriptsThatAreNamed$"

// TestMain adds TestScriptsThatAreNamed to a -run that names scripted tests, since only the simulation's build has them. Otherwise
// `go test -run N68 ./...` would match nothing, and pass.
func TestMain(m *testing.M) {
	flag.Parse()
	pattern := flag.Lookup("test.run").Value.String()
	if names, _ := scriptedTests("..", pattern); pattern != "" && names != nil {
		if err := flag.Set("test.run", pattern+alsoScripts); err != nil {
			panic(err)
		}
	}
	m.Run()
}

func TestScriptsThatAreNamed(t *testing.T) {
	pattern, named := strings.CutSuffix(flag.Lookup("test.run").Value.String(), alsoScripts)
	if !named {
		t.Skip("-run names no scripted test; make sim runs them all")
	}
	// go test reuses a result until a folder that the test has listed changes, and does not see what the build reads.
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if slices.Contains([]string{"../.git", "../bin", "../tmp"}, path) {
			return fs.SkipDir
		}
		return err
	})
	if err == nil {
		err = options{test: pattern, first: 1, jobs: runtime.GOMAXPROCS(0)}.run(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestWrongFlagsAreRefusedBeforeTheBuild(t *testing.T) {
	f := func(want string, change func(*options), given ...string) {
		t.Helper()
		o := options{first: 1, jobs: 1, given: given}
		change(&o)
		if err := o.check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
	f("", func(o *options) { o.workload, o.faults, o.seed = "mqtt", "^kill", 7 }, "workload", "faults", "seed")
	f("must be positive", func(o *options) { o.first = 0 }, "first")
	f("must be positive", func(*options) {}, "seeds")
	f("-seconds must be positive", func(*options) {}, "seconds")
	f("-mutants must be positive", func(o *options) { o.mutants = -1 }, "mutants")
	for _, name := range []string{"test", "workload", "faults", "rules", "off", "only"} {
		f("-"+name+" must not be empty", func(*options) {}, name)
	}
	f("-workload has no effect with -test", func(o *options) { o.test, o.workload = "N68", "log" }, "test", "workload")
	f("a multiple of 3", func(o *options) { o.test, o.nodes = "N115", 10 }, "test", "nodes")
	f("-faults: ", func(o *options) { o.faults = "(" }, "faults")
	f("choose one of log, chain", func(o *options) { o.workload = "nope" }, "workload")
	f("no rule", func(o *options) { o.off = "nope" }, "off")
	f("no rule", func(o *options) { o.rules = "nope" }, "rules")
	f("-rules: ", func(o *options) { o.rules = "(" }, "rules")
	f("-replays has no effect with -seed", func(o *options) { o.seed = 7 }, "seed", "replays")
	f("", func(o *options) { o.fresh, o.scripts, o.seeds = true, true, 1000 }, "fresh", "scripts", "seeds")
	f("-first has no effect with -fresh", func(o *options) { o.fresh = true }, "fresh", "first")
	f("-scripts has no effect with -test", func(o *options) { o.test, o.scripts = "N68", true }, "test", "scripts")
}

func TestChosenTestsMustFitTheOtherFlags(t *testing.T) {
	f := func(want string, o options) {
		t.Helper()
		if err := o.checkTests(".."); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
	f("", options{seed: 7})
	f("", options{test: growingCase, nodes: 9})
	f("no scripted test matches", options{test: "nope"})
	f("matches TestN114", options{test: "^TestN114", seed: 7})
	f("only with -test N115", options{test: "N68", nodes: 9})
}

func TestOnlyMustMatchADrawnMutant(t *testing.T) {
	drawn := []mutant{{name: "engine/write_round.go:7"}, {name: "kafka/fetch.go:9"}}
	if got, err := selectMutants(drawn, regexp.MustCompile("fetch")); err != nil || len(got) != 1 || got[0].name != drawn[1].name {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := selectMutants(drawn, regexp.MustCompile("nope")); err == nil {
		t.Error("a search for no mutant would pass")
	}
}
