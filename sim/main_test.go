package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

// TestMain also runs the scripted tests that -run names, since only the simulation's build has them. Otherwise
// `go test -run N68 ./...` would match nothing, and pass.
func TestMain(m *testing.M) {
	flag.Parse()
	pattern := flag.Lookup("test.run").Value.String()
	if names, _ := scriptedTests("..", pattern); pattern != "" && names != nil {
		if err := (options{test: pattern, first: 1, jobs: runtime.GOMAXPROCS(0)}).run(context.Background()); err != nil {
			fmt.Println("sim:", err)
			os.Exit(1)
		}
		for _, name := range names {
			fmt.Println("--- PASS:", name, "in the simulation")
		}
		if err := flag.Set("test.run", pattern+"|^TestEveryRuleIsInTheSource$"); err != nil { // go test would say that nothing has run.
			panic(err)
		}
	}
	m.Run()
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
	f("-workload has no effect with -test", func(o *options) { o.test, o.workload = "N68", "log" }, "test", "workload")
	f("a multiple of 3", func(o *options) { o.test, o.nodes = "N115", 10 }, "test", "nodes")
	f("-faults: ", func(o *options) { o.faults = "(" }, "faults")
	f("choose one of log, chain", func(o *options) { o.workload = "nope" }, "workload")
	f("no rule", func(o *options) { o.off = "nope" }, "off")
}
