package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/sim/overlay"
)

// rule is a piece of the broker's source that guards data. Every simulation counts how often it makes a difference, and can switch
// it off.
type rule struct {
	name string
	aim  aim
	file string
	code string // occurs once in the file
	off  string // a format that wraps the code, %[1]s, in a call of the probe, %[2]s
}

// aim is the workload that notices when a rule is off, and the faults that lead there soonest.
type aim struct{ workload, faults string }

// scriptOnly stands for the workload of a rule that no seed is sure to reach.
const scriptOnly = "script"

// script aims at a scripted test.
func script(test string) aim { return aim{scriptOnly, test} }

// The ways to switch code off.
const (
	asFalse = "((%[1]s) && %[2]s)"
	asTrue  = "(%[1]s || !%[2]s)"
	skipped = "if %[2]s { %[1]s }"
)

func ruleNamed(name string) *rule {
	if i := slices.IndexFunc(rules, func(r rule) bool { return r.name == name }); i >= 0 {
		return &rules[i]
	}
	return nil
}

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// insertProbes adds the probes of all rules and paths to the overlay.
func insertProbes(o overlay.Overlay, root string) error {
	for _, r := range rules {
		probed := fmt.Sprintf(r.off, r.code, fmt.Sprintf("simprobe.Rule(%q)", r.name))
		if err := insertProbe(o, root, overlay.Edit{File: r.file, Old: r.code, New: probed}); err != nil {
			return fmt.Errorf("rule %q: %w; adapt sim/rules.go", r.name, err)
		}
	}
	for _, p := range paths {
		probed := fmt.Sprintf("if %s { simprobe.Path(%q) }; %s", p.when, p.name, p.code)
		if err := insertProbe(o, root, overlay.Edit{File: p.file, Old: p.code, New: probed}); err != nil {
			return fmt.Errorf("path %q: %w; adapt sim/paths.go", p.name, err)
		}
	}
	return nil
}

func insertProbe(o overlay.Overlay, root string, e overlay.Edit) error {
	const imported = `; import simprobe "millrace/sim/probe"`
	if err := o.Apply(root, e); err != nil {
		return err
	}
	if file := filepath.Join(root, e.File); !strings.Contains(o[file], imported) {
		o[file] = packageClause.ReplaceAllString(o[file], "$0"+imported)
	}
	return nil
}
