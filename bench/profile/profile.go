package profile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/exp/trace"
)

// SampleTime is the CPU time that one sample stands for.
const SampleTime = 10 * time.Millisecond

// Goroutine is one goroutine that was sampled.
type Goroutine struct {
	Name string // The function that it runs.
	CPU  time.Duration
}

// Profile is a parsed Recording.
type Profile struct {
	Wall       time.Duration
	CPU        time.Duration // of the whole process, with the scheduler and the kernel workers of io_uring
	Goroutines []Goroutine   // the busiest first
}

// Parse reads the trace.
func (r *Recording) Parse() (*Profile, error) {
	reader, err := trace.NewReader(bytes.NewReader(r.trace))
	if err != nil {
		return nil, fmt.Errorf("read the broker's trace: %w", err)
	}
	type vote struct {
		id   trace.GoID
		name string
	}
	goroutines, votes := map[trace.GoID]Goroutine{}, map[vote]int{}
	for {
		e, err := reader.ReadEvent()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read the broker's trace: %w", err)
		}
		id := e.Goroutine()
		if e.Kind() != trace.EventStackSample || id <= 0 {
			continue
		}

		// Some stacks are cut short, so a goroutine gets the name that most of its samples have.
		g, name := goroutines[id], nameOf(e.Stack())
		votes[vote{id, name}]++
		if votes[vote{id, name}] > votes[vote{id, g.Name}] {
			g.Name = name
		}
		g.CPU += SampleTime
		goroutines[id] = g
	}
	busiest := func(a, b Goroutine) int { return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(a.Name, b.Name)) }
	return &Profile{Wall: r.wall, CPU: r.cpu, Goroutines: slices.SortedFunc(maps.Values(goroutines), busiest)}, nil
}

// nameOf returns the outermost function that does more than start a goroutine, or "".
func nameOf(s trace.Stack) string {
	name := ""
	for f := range s.Frames() {
		starters := []string{"runtime.goexit", "runtime.systemstack", "runtime._", "sync.", "golang.org/x/sync/"}
		starts := slices.ContainsFunc(starters, func(prefix string) bool { return strings.HasPrefix(f.Func, prefix) })
		if !starts && !strings.Contains(f.Func, ".gowrap") && !strings.HasSuffix(f.Func, "-fm") {
			name = f.Func
		}
	}
	if name == "" {
		return ""
	}
	return path.Base(strings.Replace(name, "/v2.", ".", 1))
}
