package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"millrace/bench/profile"
)

// tally counts the stacks that belong to each lock.
func tally(stacks []profile.Stack, locksOf func([]profile.Frame) []string) map[string]int {
	counts := map[string]int{}
	for _, s := range stacks {
		for _, lock := range locksOf(s.Frames) {
			counts[lock] += s.Count
		}
	}
	return counts
}

// report prints the top goroutines and locks of one broker, as shares of all its CPU time.
func report(out io.Writer, title string, p *profile.Profile, s *sections, top int) error {
	share := func(d time.Duration) float64 { return 100 * d.Seconds() / p.CPU.Seconds() }
	var sampled time.Duration
	alike := map[string][]time.Duration{}
	var names []string
	for _, g := range p.Goroutines {
		sampled += g.CPU
		if alike[g.Name] == nil {
			names = append(names, g.Name)
		}
		alike[g.Name] = append(alike[g.Name], g.CPU)
	}
	fmt.Fprintf(out, "\n%s: %.2f cores, %.0f %% of it in goroutines (%d samples)\n",
		title, p.CPU.Seconds()/p.Wall.Seconds(), share(sampled), sampled/profile.SampleTime)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, name := range names[:min(top, len(names))] {
		var sum time.Duration
		for _, cpu := range alike[name] {
			sum += cpu
		}
		fmt.Fprintf(w, "  goroutine\t%4.1f %%\t%s\tbusiest of %d, together %.1f %%\n",
			share(alike[name][0]), cmp.Or(name, "unknown"), len(alike[name]), share(sum))
	}
	held, waits := tally(p.Samples, s.held), tally(p.Blocks, s.awaited)
	locks := slices.SortedFunc(maps.Keys(held), func(a, b string) int { return cmp.Or(held[b]-held[a], cmp.Compare(a, b)) })
	for _, lock := range locks[:min(top, len(locks))] {
		fmt.Fprintf(w, "  lock\t%4.1f %%\t%s\t%.0f waits/s\n",
			share(time.Duration(held[lock])*profile.SampleTime), lock, float64(waits[lock])/p.Wall.Seconds())
	}
	return w.Flush()
}
