package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"millrace/sim/probe"
)

// huntMutants runs the seeds and scripted tests of CI once, with all mutants that are not found yet switched on together. A run that
// fails is repeated with each of them alone, and only such a failure counts. So the survivors cost one batch, and not one each.
func (r runner) huntMutants(ctx context.Context, template job, first, seeds uint64) error {
	names, err := scriptedTests(r.root, ".")
	if err != nil {
		return err
	}
	var jobs []job
	for _, name := range names { // They come first, since a repetition of one is cheaper.
		scripted := template
		scripted.test = name
		jobs = append(jobs, seeded(scripted, 1, 1)...)
	}
	jobs = append(jobs, seeded(template, first, seeds)...)
	left, reached := slices.Clone(r.mutants), map[string]int{}
	for len(jobs) > 0 && len(left) > 0 && ctx.Err() == nil {
		passed := 0
		r.runAll(ctx, withMutants(jobs, left), func(o outcome) bool {
			if o.failure == "" {
				passed++
				for name := range o.Rules {
					reached[name]++
				}
			}
			return o.failure == ""
		})
		if jobs = jobs[passed:]; len(jobs) > 0 {
			left, jobs = r.tryAlone(ctx, jobs[0], left), jobs[1:]
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, m := range left {
		fmt.Printf("%v\n       MISSED, though %d runs that passed have reached it\n", m, reached[m.name])
	}
	fmt.Printf("%d of %d mutants were found; judge the others, since a mutation may change nothing\n", len(r.mutants)-len(left), len(r.mutants))
	return nil
}

// tryAlone repeats a job with each mutant whose line it reaches, reports those that make it fail, and returns the others.
func (r runner) tryAlone(ctx context.Context, j job, mutants []mutant) (left []mutant) {
	var alone []job
	r.runAll(ctx, []job{j}, func(sound outcome) bool {
		if sound.failure != "" {
			reportFailure(sound)
			return false
		}
		for _, m := range mutants {
			if sound.Rules[m.name] > 0 {
				alone = append(alone, withMutants([]job{j}, []mutant{m})...)
			}
		}
		return true
	})
	left = slices.Clone(mutants)
	r.runAll(ctx, alone, func(o outcome) bool {
		if at := slices.IndexFunc(left, func(m mutant) bool { return m.name == o.off }); o.failure != "" {
			fmt.Printf("%v\n       found by %s seed %d: %s\n", left[at], o.test, o.seed, o.symptom())
			left = slices.Delete(left, at, at+1)
		}
		return true
	})
	return left
}

func withMutants(jobs []job, mutants []mutant) []job {
	var names []string
	for _, m := range mutants {
		names = append(names, m.name)
	}
	jobs = slices.Clone(jobs)
	for i := range jobs {
		jobs[i].off = strings.Join(names, probe.Separator)
	}
	return jobs
}
