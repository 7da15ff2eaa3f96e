// Command sim runs whole clusters and their clients on virtual time, each under a seed that replays it.
// docs/contributing/simulation.md is its manual.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"millrace/sim/result"
)

type options struct {
	first, seeds, replays uint64
	seed                  uint64
	test, workload        string
	faults, off, rules    string
	seconds, jobs, nodes  int
	fresh, scripts, cover bool
	mutants               int
	draw                  uint64
	only                  string
	given                 []string // the names of the flags on the command line
}

func main() {
	var o options
	flag.Uint64Var(&o.first, "first", 1, "first seed of the batch")
	flag.BoolVar(&o.fresh, "fresh", false, "derive the first seed from the commit")
	flag.Uint64Var(&o.seeds, "seeds", 0, "how many seeds to run (default 100; 3 with -test; 500 with -rules)")
	flag.Uint64Var(&o.replays, "replays", 10, "how many of them to run again under another GOGC and with logging")
	flag.Uint64Var(&o.seed, "seed", 0, "run only this seed, and print the merged log of nodes and clients")
	flag.BoolVar(&o.scripts, "scripts", false, "also run each scripted test once, as a call without flags does")
	flag.StringVar(&o.test, "test", "", "run only the scripted tests that match this `regexp`")
	flag.StringVar(&o.workload, "workload", "", "use this workload for all seeds, instead of each in turn")
	flag.StringVar(&o.faults, "faults", "", "inject only the faults that match this `regexp`")
	flag.IntVar(&o.seconds, "seconds", 0, "virtual seconds of faults per seed (default 30)")
	flag.IntVar(&o.nodes, "nodes", 0, "with -test N115, grow the cluster to so many nodes, and print its figures")
	flag.StringVar(&o.rules, "rules", "", "switch the rules that match this `regexp` off in turn, and search -seeds seeds for a failure")
	flag.StringVar(&o.off, "off", "", "switch this `rule` off")
	flag.BoolVar(&o.cover, "cover", false, "print the share of the broker's statements that the seeds reach, and write a profile")
	flag.IntVar(&o.mutants, "mutants", 0, "put so many random one-line bugs into the data path, and search for a failure")
	flag.Uint64Var(&o.draw, "draw", 1, "seed from which the mutants are drawn")
	flag.StringVar(&o.only, "only", "", "search only for the drawn mutants whose file and line match this `regexp`")
	flag.IntVar(&o.jobs, "jobs", runtime.GOMAXPROCS(0), "how many seeds run at once; each takes up to 1 GB")
	flag.Parse()
	flag.Visit(func(f *flag.Flag) { o.given = append(o.given, f.Name) })
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.run(ctx); err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

// check refuses what can be known to be wrong before the build.
func (o options) check() error {
	gave := func(name string) bool { return slices.Contains(o.given, name) }
	if err := o.checkValues(); err != nil {
		return err
	}
	for _, pair := range [][2]string{
		{"seed", "first"}, {"seed", "seeds"}, {"seed", "rules"}, {"rules", "off"},
		{"test", "rules"}, {"test", "workload"}, {"test", "faults"}, {"test", "seconds"},
		{"seed", "cover"}, {"test", "cover"}, {"rules", "cover"}, {"mutants", "cover"},
		{"seed", "mutants"}, {"test", "mutants"}, {"rules", "mutants"}, {"mutants", "off"},
		{"seed", "replays"}, {"test", "replays"}, {"rules", "replays"}, {"mutants", "replays"},
		{"seed", "scripts"}, {"test", "scripts"}, {"rules", "scripts"}, {"mutants", "scripts"}, {"cover", "scripts"},
		{"seed", "fresh"}, {"fresh", "first"},
	} {
		if gave(pair[0]) && gave(pair[1]) {
			return fmt.Errorf("-%s has no effect with -%s", pair[1], pair[0])
		}
	}
	if (gave("draw") || gave("only")) && o.mutants < 1 {
		return errors.New("-draw and -only need a positive number of -mutants")
	}
	if gave("nodes") && (o.test == "" || o.nodes < 6 || o.nodes > 252 || o.nodes%3 != 0) {
		return errors.New("-nodes needs -test, and a multiple of 3 from 6 to 252: three racks in one subnet")
	}
	if _, err := regexp.Compile(o.only); err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if _, err := regexp.Compile(o.faults); err != nil {
		return fmt.Errorf("-faults: %w", err)
	}
	if o.workload != "" && !slices.Contains(result.Workloads(), o.workload) {
		return fmt.Errorf("there is no workload %q: choose one of %s", o.workload, strings.Join(result.Workloads(), ", "))
	}
	if o.off != "" && ruleNamed(o.off) == nil {
		return fmt.Errorf("there is no rule %q in sim/rules.go or sim/wakeups.go", o.off)
	}
	_, err := rulesMatching(o.rules)
	return err
}

// checkValues refuses a value that would act as if its flag were absent, such as that of an unset shell variable.
func (o options) checkValues() error {
	notPositive := map[string]bool{
		"jobs": o.jobs < 1, "first": o.first < 1, "seed": o.seed < 1, "seeds": o.seeds < 1, "seconds": o.seconds < 1, "mutants": o.mutants < 1,
	}
	texts := map[string]string{"test": o.test, "workload": o.workload, "faults": o.faults, "rules": o.rules, "off": o.off, "only": o.only}
	for _, name := range o.given {
		if notPositive[name] {
			return fmt.Errorf("-%s must be positive", name)
		}
		if text, isText := texts[name]; isText && text == "" {
			return fmt.Errorf("-%s must not be empty", name)
		}
	}
	return nil
}

func (o options) run(ctx context.Context) error {
	if flag.NArg() > 0 {
		return errors.New("there are no arguments; see -help")
	}
	if err := o.check(); err != nil {
		return err
	}
	if o.fresh {
		commit, err := currentCommit(ctx)
		if err != nil {
			return err
		}
		o.first = firstSeedOf(commit)
		fmt.Printf("the seeds of commit %.12s begin at %d; `-first %[2]d` in place of -fresh repeats them\n", commit, o.first)
	}

	r, err := build(ctx, o)
	if err != nil {
		return err
	}
	template := job{test: randomTest, workload: o.workload, faults: o.faults, off: o.off, seconds: o.seconds, nodes: o.nodes}
	switch {
	case o.rules != "":
		return r.proveRules(ctx, template, o.rules, o.first, cmp.Or(o.seeds, 500))
	case o.mutants > 0:
		return r.huntMutants(ctx, template, o.first, cmp.Or(o.seeds, coveringSeeds))
	case o.test != "":
		return r.scripted(ctx, template, o.test, o.seed, o.first, cmp.Or(o.seeds, scriptedSeeds))
	case o.seed != 0:
		template.seed = o.seed
		return r.show(ctx, template)
	}

	if o.scripts || len(o.given) == 0 || slices.Equal(o.given, []string{"jobs"}) {
		err = r.scripted(ctx, job{off: o.off}, ".", 0, 1, 1)
	}
	return errors.Join(err, r.batch(ctx, template, o.first, cmp.Or(o.seeds, coveringSeeds), o.replays))
}
