package main

import (
	"embed"
	"fmt"
	"path/filepath"

	"millrace/sim/overlay"
)

// timerProbes holds one file for each package in timers, named like the package. It is added to that package.
//
//go:embed timers/*.go.txt
var timerProbes embed.FS

// timers are the places where a timer or a sweep can make up for a lost wake-up. Each gets a call that counts the work which it
// finds there, and which an event should have announced. A seed fails if that happens in a calm phase.
var timers = []overlay.Edit{
	{File: "node/replication/replicator.go", Old: "stalls := new(Stalls)", New: "r.probeSweep(); stalls := new(Stalls)"},
	{File: "node/replication/feed.go", Old: "f.keepalive = true", New: "f.probeKeepalive(); f.keepalive = true"},
	{File: "node/replication/fetcher.go", Old: "case <-keepalive.C:", New: "case <-keepalive.C: f.probeKeepalive()"},
	{File: "kafka/coordinator/term.go", Old: "case <-timer.C:", New: "case <-timer.C: s.probeTimer()"},
	{File: "kafka/loop.go", Old: "l.polls.Due(now); w != nil; w = l.polls.Due(now)",
		New: "l.polls.ProbeDue(now, overdue); w != nil; w = l.polls.ProbeDue(now, overdue)"},
	{File: "kafka/fetchpark.go", Old: "type parkedPartition struct {", New: "type parkedPartition struct { probed probedShard"},
	{File: "kafka/fetchpark.go", Old: "w.partition, w.wait.Owner =", New: "w.probed = probeShard(s); w.partition, w.wait.Owner ="},
	{File: "kafka/purgatory/purgatory.go", Old: "type Wait[K comparable] struct {",
		New: "type Wait[K comparable] struct { graceEnd int64"},
	{File: "kafka/delivery/waiters.go", Old: ") availableLocked() bool", New: ") availableLocked() bool"}, // It only gets its file.
}

// insertTimerProbes adds the probes of all timers to the overlay.
func insertTimerProbes(o overlay.Overlay, root string) error {
	if err := o.Apply(root, timers...); err != nil {
		return fmt.Errorf("%w; adapt sim/timers.go", err)
	}
	for _, e := range timers {
		dir := filepath.Dir(e.File)
		source, err := timerProbes.ReadFile("timers/" + filepath.Base(dir) + ".go.txt")
		if err != nil {
			return err
		}
		o[filepath.Join(root, dir, "timerprobes.go")] = string(source)
	}
	return nil
}
