// Package probe counts how often rules of the broker take effect in a simulation, and switches some of them off. It also
// counts the paths taken. The calls are not in the broker's source: sim/probes.go inserts them when the simulation is built.
package probe

import (
	"maps"
	"os"
	"slices"
	"strings"
)

// Separator stands between the names of the rules that are switched off.
const Separator = "|"

var (
	off    = strings.Split(os.Getenv("MILLRACE_SIM_RULE_OFF"), Separator)
	counts = map[string]int{}
	paths  = map[string]int{}
)

// Rule is called where the named rule makes a difference, and reports whether it is switched on.
func Rule(name string) bool {
	counts[name]++
	return On(name)
}

// On reports whether the named rule is switched on.
func On(name string) bool { return !slices.Contains(off, name) }

// Either returns an expression's value with the named rule, or that without it. It calls on only if the two differ.
func Either[T comparable](with, without T, on func(name string) bool, name string) T {
	if with == without || on(name) {
		return with
	}
	return without
}

// Counts returns how often each rule has made a difference.
func Counts() map[string]int { return maps.Clone(counts) }

// Path is called where the named side of a fork is taken.
func Path(name string) { paths[name]++ }

// Paths returns how often each path was taken.
func Paths() map[string]int { return maps.Clone(paths) }
