package main

import (
	"embed"
	"path/filepath"

	"millrace/sim/anchor"
	"millrace/sim/overlay"
)

// timerProbes holds one file for each package that has probed timers, named like the package.
//
//go:embed timers/*.go.txt
var timerProbes embed.FS

// timers are the places where a timer or a sweep can make up for a lost wake-up. Each gets a call that counts the work which it
// finds there, and which an event should have announced. A seed fails if that happens in a calm phase.
var timers = []struct {
	name string
	edit func(a *anchor.Anchor, code string) error
	code string
}{
	{"sweep", (*anchor.Anchor).Insert, "r.probeSweep()"},
	{"leader's keepalive", (*anchor.Anchor).Insert, "f.probeKeepalive()"},
	{"follower's keepalive", (*anchor.Anchor).Insert, "f.probeKeepalive()"},
	{"coordinator", (*anchor.Anchor).Insert, "s.probeTimer()"},
	{"polls", (*anchor.Anchor).ReplaceValue, "l.polls.ProbeDue(now, overdue)"},
	{"parked shard", (*anchor.Anchor).Insert, "probed probedShard"},
	{"parking begins", (*anchor.Anchor).Insert, "w.probed = probeShard(s)"},
	{"grace", (*anchor.Anchor).Insert, "graceEnd int64"},
}

// addTimerProbes adds the files of timerProbes to their packages.
func addTimerProbes(o overlay.Overlay, root string) error {
	for _, dir := range []string{"node/replication", "kafka", "kafka/coordinator", "kafka/delivery", "kafka/purgatory"} {
		source, err := timerProbes.ReadFile("timers/" + filepath.Base(dir) + ".go.txt")
		if err != nil {
			return err
		}
		o[filepath.Join(root, dir, "timerprobes.go")] = string(source)
	}
	return nil
}
