package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
)

// proveRules switches rules off in turn, and searches for a seed that then fails but passes with the rule on.
func (r runner) proveRules(ctx context.Context, template job, pattern string, first, seeds uint64) error {
	chosen, err := rulesMatching(pattern)
	if err != nil {
		return err
	}
	tried, missed := len(chosen), 0
	for _, rule := range chosen {
		j := template
		j.off, j.workload, j.faults = rule.name, cmp.Or(j.workload, rule.aim.workload), cmp.Or(j.faults, rule.aim.faults)
		if rule.aim.workload == scriptOnly {
			j = job{test: rule.aim.faults, off: rule.name}
		}
		found, reached := r.search(ctx, seeded(j, first, seeds))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if found == nil {
			missed++
			fmt.Printf("MISSED %s: in %d seeds, where it made a difference %d times\n", rule.name, seeds, reached)
			continue
		}
		fmt.Printf("found  %s: after %d seeds: %s\n", rule.name, found.seed-first+1, found.symptom())
		fmt.Println("       replay:", found.command())
	}
	fmt.Printf("%d of %d rules were found missing\n", tried-missed, tried)
	if missed > 0 {
		return fmt.Errorf("%d rules match %q, and %d of them were missed", tried, pattern, missed)
	}
	return nil
}

func (r runner) search(ctx context.Context, jobs []job) (found *outcome, reached int) {
	r.runAll(ctx, jobs, func(o outcome) bool {
		reached += o.Rules[o.off]
		if o.failure == "" {
			return true
		}
		on := o.job
		on.off = ""
		if control := r.run(ctx, on, io.Discard); control.failure != "" {
			reportFailure(control)
			return true
		}
		found = &o
		return false
	})
	return found, reached
}

func rulesMatching(pattern string) (chosen []rule, err error) {
	names, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-rules: %w", err)
	}
	for _, r := range rules {
		if names.MatchString(r.name) {
			chosen = append(chosen, r)
		}
	}
	if chosen == nil {
		return nil, fmt.Errorf("no rule in sim/rules.go or sim/wakeups.go matches %q", pattern)
	}
	return chosen, nil
}
