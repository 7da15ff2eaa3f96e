package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// huntMutants runs the seeds and scripted tests of CI against each mutant in turn, until one fails. Only runs that reach a mutant's
// line are repeated, and those that have found other mutants go first.
func (r runner) huntMutants(ctx context.Context, template job, first, seeds uint64) error {
	names, err := scriptedTests(r.root, ".")
	if err != nil {
		return err
	}
	jobs := seeded(template, first, seeds)
	for _, template.test = range names {
		jobs = append(jobs, seeded(template, 1, 1)...)
	}
	fmt.Printf("%d runs without a mutant\n", len(jobs))
	var sound []outcome
	r.runAll(ctx, jobs, func(o outcome) bool {
		if o.failure != "" {
			reportFailure(o)
		} else {
			sound = append(sound, o)
		}
		return true
	})
	found := 0
	for _, m := range r.mutants {
		verdict, by := r.hunt(ctx, m, sound)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Printf("%v\n       %s\n", m, verdict)
		if by >= 0 {
			found++
			sound = slices.Concat(sound[by:by+1], sound[:by], sound[by+1:])
		}
	}
	fmt.Printf("%d of %d mutants were found; judge the others, since a mutation may change nothing\n", found, len(r.mutants))
	return nil
}

// hunt returns what became of a mutant, and the index of the run that has found it, or -1.
func (r runner) hunt(ctx context.Context, m mutant, sound []outcome) (verdict string, by int) {
	var jobs []job
	var indexes []int
	for i, o := range sound {
		if o.Rules[m.name] > 0 {
			o.off = m.name
			jobs, indexes = append(jobs, o.job), append(indexes, i)
		}
	}
	if jobs == nil {
		return "MISSED: no run reaches it", -1
	}
	ran, changed := 0, 0
	by = -1
	r.runAll(ctx, jobs, func(o outcome) bool {
		i := indexes[ran]
		ran++
		if o.failure != "" {
			verdict, by = fmt.Sprintf("found by %s seed %d, run %d: %s", o.test, o.seed, ran, o.symptom()), i
		} else if o.Trace != sound[i].Trace {
			changed++
		}
		return by < 0
	})
	return cmp.Or(verdict, fmt.Sprintf("MISSED in %d runs, of which it changed the course of %d", ran, changed)), by
}
