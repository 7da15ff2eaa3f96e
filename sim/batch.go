package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// coveringSeeds is the least batch that must reach every rule but the rare ones, and take every path.
const coveringSeeds = 100

// keepAsScript is the advice that follows a list of failed seeds.
const keepAsScript = "a seed holds only for this commit, so keep what each has found as a scripted test: see docs/contributing/simulation.md"

// batch runs many seeds, replays some, and prints what they have done. It goes on after a failure, and its error lists them all.
func (r runner) batch(ctx context.Context, template job, first, seeds, replays uint64) error {
	var all, failed []outcome
	reported := time.Now()
	r.runAll(ctx, seeded(template, first, seeds), func(o outcome) bool {
		all = append(all, o)
		if o.failure != "" {
			failed = append(failed, o)
			reportFailure(o)
		}
		if time.Since(reported) > 30*time.Second {
			reported = time.Now()
			fmt.Printf("%d of %d seeds, %d failed\n", len(all), seeds, len(failed))
		}
		return true
	})
	if ctx.Err() != nil {
		fmt.Printf("%d of %d seeds, %d failed\n", len(all), seeds, len(failed))
		fmt.Print(listFailures(failed))
		return ctx.Err()
	}
	printSpeeds(all)
	faults := sum(all, func(o outcome) map[string]int { return o.Faults })
	if template.faults != "" && len(faults) == 0 && failed == nil {
		return fmt.Errorf("no seed had a fault that matches %q; a batch without -faults prints their names", template.faults)
	}
	fmt.Println("\nfaults:", formatCounts(faults))
	printUnmatched(template.faults, faults)
	fmt.Println("\nclients:", formatCounts(sum(all, func(o outcome) map[string]int { return o.Counts })))
	timers := sum(all, func(o outcome) map[string]int { return o.Timers })
	fmt.Println("\nwork that only a timer moved on:", cmp.Or(formatCounts(timers), "none"))
	reached := sum(all, func(o outcome) map[string]int { return o.Rules })
	fmt.Printf("\nrules that made a difference: %s\n\n", formatCounts(reached))
	taken := seedsByPath(all)
	fmt.Printf("seeds that took each path: %s\n\n", formatCounts(taken))
	kernels := slices.ContainsFunc(all, func(o outcome) bool { return o.Kernels }) // A seed that crashes reports nothing.
	if !kernels && len(failed) < len(all) {
		fmt.Printf("NOT RUN: the paths %q, which need a CPU with AVX2 and VPCLMULQDQ\n\n", kernelPaths)
	}
	var errs []error
	if replays > 0 {
		errs = append(errs, r.replay(ctx, all[:min(replays, seeds)]))
	}
	if r.coverage != nil {
		_, err := r.coverage.report(all, filepath.Join(r.root, buildDir, "cover.out"))
		errs = append(errs, err)
	}
	if seeds >= coveringSeeds && template == (job{test: randomTest}) {
		errs = append(errs, checkReached(reached), checkTaken(taken, kernels))
	}
	fmt.Printf("%d of %d seeds have passed\n", len(all)-len(failed), len(all))
	if failed != nil {
		errs = append(errs, fmt.Errorf("%d seeds have failed:\n%s%s", len(failed), listFailures(failed), keepAsScript))
	}
	return errors.Join(errs...)
}

// replay runs seeds again, and checks that nothing but the seed has decided their course.
func (r runner) replay(ctx context.Context, first []outcome) error {
	var jobs []job
	for _, o := range first {
		o.replay = true
		jobs = append(jobs, o.job)
	}
	var differ []uint64
	i := 0
	r.runAll(ctx, jobs, func(o outcome) bool {
		if o.Trace != first[i].Trace {
			differ = append(differ, o.seed)
		}
		i++
		return true
	})
	fmt.Printf("%d of %d seeds have the same trace under another GOGC and with logging\n", i-len(differ), len(jobs))
	if differ != nil {
		return fmt.Errorf("seeds %v do not replay: something other than the seed decides their course", differ)
	}
	return ctx.Err()
}

// printUnmatched names the alternatives of -faults that no injected fault matches. That is no error, since a few seeds may miss one.
func printUnmatched(pattern string, injected map[string]int) {
	for _, alternative := range unmatched(pattern, slices.Collect(maps.Keys(injected))) {
		fmt.Printf("NOT RUN: no fault matched %q; a batch without -faults prints their names\n", alternative)
	}
}

// unmatched returns the outermost alternatives of a regular expression that match none of the names.
func unmatched(pattern string, names []string) (alternatives []string) {
	var pieces []string
	for piece := range strings.SplitSeq(pattern, "|") {
		pieces = append(pieces, piece)
		alternative, err := regexp.Compile(strings.Join(pieces, "|"))
		if err != nil {
			continue // This bar is escaped, or within a group or a class.
		}
		if pieces = nil; alternative.String() != "" && !slices.ContainsFunc(names, alternative.MatchString) {
			alternatives = append(alternatives, alternative.String())
		}
	}
	return alternatives
}

func checkReached(counts map[string]int) error {
	var missed []string
	for _, rule := range rules {
		if counts[rule.name] == 0 && !slices.Contains(rare, rule.name) {
			missed = append(missed, rule.name)
		}
	}
	if missed != nil {
		return fmt.Errorf("no seed has reached %q: the workloads or faults no longer lead there", missed)
	}
	return nil
}

// seedsByPath counts seeds, not passes, since that shows which paths a batch reaches only by luck.
func seedsByPath(all []outcome) map[string]int {
	seeds := map[string]int{}
	for _, name := range paths {
		if _, elsewhere := testedElsewhere[name]; !elsewhere {
			seeds[name] = 0
		}
	}
	for _, o := range all {
		for name := range o.Paths {
			seeds[name]++
		}
	}
	return seeds
}

func checkTaken(seeds map[string]int, kernels bool) error {
	var missed []string
	for _, name := range slices.Sorted(maps.Keys(seeds)) {
		if seeds[name] == 0 && (kernels || !slices.Contains(kernelPaths, name)) {
			missed = append(missed, name)
		}
	}
	if missed != nil {
		return fmt.Errorf("no seed has taken the paths %q: the workloads or the drawn thresholds no longer lead there", missed)
	}
	return nil
}

func printSpeeds(all []outcome) {
	groups := map[string][]outcome{"all": all}
	for _, o := range all {
		if o.Workload != "" { // It is empty after a crash.
			name := fmt.Sprintf("%s on %d", o.Workload, o.Nodes)
			groups[name] = append(groups[name], o)
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "workload on nodes\tseeds\tCPU s\tvirtual s per CPU s\tfaults per CPU minute\t")
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		var virtual, cpu time.Duration
		faults := 0
		for _, o := range groups[name] {
			virtual, cpu = virtual+o.Virtual, cpu+o.cpu
			for _, n := range o.Faults {
				faults += n
			}
		}
		fmt.Fprintf(w, "%s\t%d\t%.0f\t%.1f\t%.0f\t\n",
			name, len(groups[name]), cpu.Seconds(), virtual.Seconds()/cpu.Seconds(), float64(faults)/cpu.Minutes())
	}
	w.Flush()
}

func sum(all []outcome, counts func(outcome) map[string]int) map[string]int {
	total := map[string]int{}
	for _, o := range all {
		for name, n := range counts(o) {
			total[name] += n
		}
	}
	return total
}

func formatCounts(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprint(name, " ", counts[name]))
	}
	return strings.Join(parts, ", ")
}
