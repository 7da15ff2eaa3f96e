package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// verdict compares results with the expected failures.
type verdict struct {
	classes, passed, failed, skipped int
	byKind                           map[string]int // the expected failures
	retried                          []string
	problems                         []string // any of these fails the run
}

func judge(results []*classResult, expected expectations) verdict {
	v := verdict{byKind: map[string]int{}}
	for _, r := range results {
		before := v.passed + v.failed + v.skipped
		for _, method := range slices.Sorted(maps.Keys(r.Methods)) {
			if !r.class.selects(method) {
				continue
			}
			if r.Methods[method] == nil {
				v.problems = append(v.problems, "not run: "+r.class.id()+"#"+method)
			}
			for _, result := range r.Methods[method] {
				v.count(r.class, method, result, expected)
			}
		}
		if v.passed+v.failed+v.skipped == before {
			v.problems = append(v.problems, "no case has run: "+r.class.id())
			continue
		}
		v.classes++
		for _, e := range expected {
			if r.Complete && r.class.methods == nil && e.class == r.class.id() && !r.has(e) {
				v.problems = append(v.problems, "no such case: "+e.String())
			}
		}
	}
	return v
}

func (r *classResult) has(e expectation) bool {
	for method, results := range r.Methods {
		if slices.ContainsFunc(results, func(result caseResult) bool { return e.covers(r.class, method, result) }) {
			return true
		}
	}
	return false
}

func (v *verdict) count(c class, method string, result caseResult, expected expectations) {
	name := c.id() + "#" + result.name(method)
	switch result.Status {
	case passed:
		v.passed++
	case failed:
		v.failed++
		v.byKind[expected.kind(c, method, result)]++
	default:
		v.skipped++
	}
	if surprise := expected.surprise(c, method, result); surprise != "" {
		lines := slices.Concat([]string{surprise + ": " + name}, result.Errors, result.Notes)
		v.problems = append(v.problems, strings.Join(lines, "\n    "))
	} else if result.Retried {
		v.retried = append(v.retried, name)
	}
}

func (v verdict) print(w io.Writer) {
	for _, name := range v.retried {
		fmt.Fprintln(w, "as expected only on another try:", name)
	}
	for _, problem := range v.problems {
		fmt.Fprintln(w, problem)
	}
	run := v.passed + v.failed
	fmt.Fprintf(w, "\n%d cases of %d classes ran: %d passed and %d failed. %d more skipped themselves.\n",
		run, v.classes, v.passed, v.failed, v.skipped)
	for _, kind := range kinds {
		if v.byKind[kind] > 0 {
			fmt.Fprintf(w, "%6d expected: %s\n", v.byKind[kind], kind)
		}
	}
	if applicable := run - v.byKind[kindJVM] - v.byKind[kindFeature]; applicable > 0 {
		fmt.Fprintf(w, "Of the %d that neither reach into the JVM nor ask for a lower feature level, %.1f %% passed.\n",
			applicable, 100*float64(v.passed)/float64(applicable))
	}
}
