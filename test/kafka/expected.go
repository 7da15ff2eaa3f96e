package main

import (
	"fmt"
	"slices"
	"strings"
)

// The kinds of expected failures that the verdict treats specially. The head of expected.txt explains all kinds.
const (
	kindJVM     = "jvm"
	kindFeature = "feature"
	kindRacy    = "racy"
)

var kinds = []string{kindJVM, kindFeature, "design", "setting", "wording", "numbers", "harness", "kafka", "open", kindRacy}

// expectation is one line of expected.txt.
type expectation struct {
	class  string // a pattern of class ids
	method string // a pattern of methods, or of methods with the index of one case
	kind   string
}

func (e expectation) String() string { return e.class + "#" + e.method }

func (e expectation) covers(c class, method string, result caseResult) bool {
	return matches(e.class, c.id()) && (matches(e.method, method) || matches(e.method, result.name(method)))
}

type expectations []expectation

func parseExpectations(text string) (expectations, error) {
	var all expectations
	kind := ""
	for i, line := range strings.Split(text, "\n") {
		if isBlank(line) {
			continue
		}
		if line[0] != ' ' && line[0] != '\t' {
			var reason string
			kind, reason, _ = strings.Cut(line, ":")
			if !slices.Contains(kinds, kind) || strings.TrimSpace(reason) == "" {
				return nil, fmt.Errorf("expected.txt:%d: want KIND: REASON, with one of the kinds %v", i+1, kinds)
			}
			continue
		}
		class, method, _ := strings.Cut(strings.TrimSpace(line), "#")
		if kind == "" || method == "" {
			return nil, fmt.Errorf("expected.txt:%d: want VERSION/CLASS#METHOD, below a reason", i+1)
		}
		all = append(all, expectation{class: class, method: method, kind: kind})
	}
	return all, nil
}

// kind returns why a case is expected to fail, or "" if it must pass.
func (all expectations) kind(c class, method string, result caseResult) string {
	for _, e := range all {
		if e.covers(c, method, result) {
			return e.kind
		}
	}
	return ""
}

// surprise says what is unexpected about a result, or returns "".
func (all expectations) surprise(c class, method string, result caseResult) string {
	switch kind := all.kind(c, method, result); {
	case result.Status == failed && kind == "":
		return "new failure"
	case result.Status == passed && kind != "" && kind != kindRacy:
		return "unexpected pass"
	}
	return ""
}

// met reports whether all cases of a method did what is expected.
func (all expectations) met(c class, method string, results []caseResult) bool {
	return !slices.ContainsFunc(results, func(result caseResult) bool { return all.surprise(c, method, result) != "" })
}
