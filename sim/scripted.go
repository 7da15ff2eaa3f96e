package main

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// scriptedSeeds is how many seeds -test gives each test, unless -seeds is given.
const scriptedSeeds = 3

// growingCase is the case whose test heeds -nodes.
const growingCase = "N115"

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// scriptedTests returns the tests of sim/scenario that match a pattern, apart from randomTest.
func scriptedTests(root, pattern string) (names []string, err error) {
	chosen, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-test: %w", err)
	}
	paths, _ := fs.Glob(os.DirFS(root), "sim/scenario/*_test.go")
	for _, path := range paths {
		source, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			if name := string(match[1]); name != randomTest && chosen.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	if names == nil {
		return nil, fmt.Errorf("no scripted test matches %q", pattern)
	}
	return names, nil
}

// checkTests refuses a -test that matches no test, or tests that do not fit the other flags.
func (o options) checkTests(root string) error {
	if o.test == "" {
		return nil
	}
	names, err := scriptedTests(root, o.test)
	switch {
	case err != nil:
		return err
	case o.seed != 0 && len(names) > 1:
		return fmt.Errorf("-seed needs one test, and %q matches %s", o.test, strings.Join(names, ", "))
	case o.nodes > 0 && !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, growingCase) }):
		return fmt.Errorf("-nodes has an effect only with -test %s", growingCase)
	}
	return nil
}

// scripted runs the scripted tests that match a pattern with a few seeds, or with one seed and the merged log.
func (r runner) scripted(ctx context.Context, template job, pattern string, seed, first, seeds uint64) error {
	names, err := scriptedTests(r.root, pattern)
	if err != nil {
		return err
	}
	if seed != 0 {
		template.test, template.seed = names[0], seed
		return r.show(ctx, template)
	}
	var jobs []job
	for _, template.test = range names {
		jobs = append(jobs, seeded(template, first, seeds)...)
	}
	var virtual, cpu time.Duration
	var failed []outcome
	r.runAll(ctx, jobs, func(o outcome) bool {
		virtual, cpu = virtual+o.Virtual, cpu+o.cpu
		if template.nodes > 0 {
			for _, name := range slices.Sorted(maps.Keys(o.Counts)) {
				fmt.Printf("seed %d: %s: %d\n", o.seed, name, o.Counts[name])
			}
		}
		if o.failure != "" {
			failed = append(failed, o)
			reportFailure(o)
		}
		return true
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	fmt.Printf("%d runs of %d scripted tests: %.0f virtual seconds in %.1f CPU seconds\n",
		len(jobs), len(names), virtual.Seconds(), cpu.Seconds())
	if failed != nil {
		return fmt.Errorf("%d runs of scripted tests have failed:\n%s", len(failed), listFailures(failed))
	}
	return nil
}
