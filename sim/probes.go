package main

import (
	"errors"
	"slices"

	"millrace/sim/anchor"
	"millrace/sim/overlay"
)

// rule is a piece of the broker's source that guards data. Every simulation counts how often it makes a difference, and can switch
// it off. An anchor of its name marks it in the source; see package anchor.
type rule struct {
	name string
	aim  aim
}

// aim is the workload that notices when a rule is off, and the faults that lead there soonest.
type aim struct{ workload, faults string }

// scriptOnly stands for the workload of a rule that a scripted test shows sooner than the seeds.
const scriptOnly = "script"

// script aims at a scripted test.
func script(test string) aim { return aim{scriptOnly, test} }

func ruleNamed(name string) *rule {
	if i := slices.IndexFunc(rules, func(r rule) bool { return r.name == name }); i >= 0 {
		return &rules[i]
	}
	return nil
}

// insertProbes adds the probes of all rules, paths and timers to the overlay.
func insertProbes(o overlay.Overlay, root string) error {
	anchors, err := anchor.Find(root)
	if err != nil {
		return err
	}

	for _, r := range rules {
		err = errors.Join(err, anchors.Each(anchor.Rule, r.name, (*anchor.Anchor).SwitchAndCount))
	}
	for _, name := range paths {
		err = errors.Join(err, anchors.Each(anchor.Path, name, (*anchor.Anchor).Count))
	}
	for _, t := range timers {
		err = errors.Join(err, anchors.Each(anchor.Timer, t.name, func(a *anchor.Anchor) error { return t.edit(a, t.code) }))
	}
	if err != nil {
		return err
	}

	anchors.AddTo(o)
	return addTimerProbes(o, root)
}
