package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestListsAgree(t *testing.T) {
	classes, err := parseClasses(classesText)
	if err != nil {
		t.Fatal(err)
	}
	expected, err := parseExpectations(expectedText)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range classes {
		if _, err := os.Stat("poms/" + c.version + ".xml"); err != nil {
			t.Errorf("%s: %v", c.id(), err)
		}
	}
	for i, e := range expected {
		if !slices.ContainsFunc(classes, func(c class) bool { return matches(e.class, c.id()) }) {
			t.Errorf("%s names no class of classes.txt", e)
		}
		if slices.ContainsFunc(expected[:i], func(other expectation) bool { return other.String() == e.String() }) {
			t.Errorf("%s is listed twice", e)
		}
	}
}

func TestSelectClasses(t *testing.T) {
	all, err := parseClasses("# comment\r\n4.4 a.One short\r\n\r\n4.4 a.Two\n4.0 b.One\n")
	if err != nil {
		t.Fatal(err)
	}
	f := func(args, want string) {
		t.Helper()
		selected, err := selectClasses(all, strings.Fields(args))
		var got []string
		for _, c := range selected {
			got = append(got, c.id()+":"+anyOf(c.methods))
		}
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%q selects %v (%v), want %s", args, got, err, want)
		}
	}
	f("", "4.4/One:.* 4.4/Two:.* 4.0/One:.*")
	f("short", "4.4/One:.*")
	f("4.0 Two", "4.0/One:.* 4.4/Two:.*")
	f("One", "4.4/One:.* 4.0/One:.*")
	f("4.4/One#a 4.4/O*#b*", "4.4/One:a|b.*")
	f("Two#a Two", "4.4/Two:.*")
	f("Two Three", "")
}

func TestVerdict(t *testing.T) {
	f := func(list string, methods map[string][]caseResult, want string) verdict {
		t.Helper()
		expected, err := parseExpectations(list)
		if err != nil {
			t.Fatal(err)
		}
		v := judge([]*classResult{{class: class{version: "4.4", name: "a.A"}, Complete: true, Methods: methods}}, expected)
		if got := strings.Join(v.problems, "; "); got != want {
			t.Errorf("%q and %v: got %q, want %q", list, methods, got, want)
		}
		return v
	}
	pass, fail := []caseResult{{Status: passed}}, []caseResult{{Status: failed}}
	mixed := []caseResult{{Index: 1, Status: passed}, {Index: 2, Status: failed}}
	type methods = map[string][]caseResult
	f("", methods{"m": pass}, "")
	f("", methods{"m": fail}, "new failure: 4.4/A#m")
	f("", methods{"m": pass, "n": nil}, "not run: 4.4/A#n")
	f("", methods{}, "no case has run: 4.4/A")
	f("design: why\n  4.4/A#m", methods{"m": fail}, "")
	f("design: why\n  4.0/A#m", methods{"m": fail}, "new failure: 4.4/A#m")
	f("design: why\n  4.4/A#m", methods{"m": pass}, "unexpected pass: 4.4/A#m")
	f("design: why\n  4.4/A#m", methods{"m": mixed}, "unexpected pass: 4.4/A#m[1]")
	f("design: why\n  4.4/A#m[2]", methods{"m": mixed}, "")
	f("design: why\n  4.4/A#gone", methods{"m": pass}, "no such case: 4.4/A#gone")
	f("racy: why\n  4.4/A#*", methods{"m": mixed}, "")

	var summary strings.Builder
	f("jvm: why\n  4.4/A#j\nwording: why\n  4.4/A#w", methods{"j": fail, "w": fail, "m": pass}, "").print(&summary)
	for _, want := range []string{"3 cases of 1 classes ran: 1 passed and 2 failed", "Of the 2 that", "50.0 % passed"} {
		if !strings.Contains(summary.String(), want) {
			t.Errorf("the summary lacks %q:\n%s", want, &summary)
		}
	}
}

func TestMalformedExpectations(t *testing.T) {
	for _, text := range []string{"  4.4/A#m", "whim: why", "design:", "design: why\n  4.4/A"} {
		if _, err := parseExpectations(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
