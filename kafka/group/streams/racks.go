package streams

import (
	"math"
	"slices"
)

// rack is where a process runs: its values of Config.RackTags.
type rack []string

// shared counts the tags in which two racks agree.
func (r rack) shared(other rack) (n int) {
	for i := range r {
		if r[i] == other[i] {
			n++
		}
	}
	return n
}

// copies is the processes that hold a task.
type copies []*process

// copiesWithout returns the task's copies, leaving out the standby on t, which may be nil.
func (task *placement) copiesWithout(t *thread) copies {
	c := copies{task.active.process}
	for _, standby := range task.standbys {
		if standby != t {
			c = append(c, standby.process)
		}
	}
	return c
}

// overlap counts the tags that p shares with each of the copies.
func (c copies) overlap(p *process) (n int) {
	for _, holder := range c {
		n += holder.rack.shared(p.rack)
	}
	return n
}

// unfitFor returns a test for the processes that should not get a further copy: those that have one, and those that overlap with
// the copies more than is necessary. Some process must have no copy.
func (l *loads) unfitFor(c copies) func(*process) bool {
	free, least := func(p *process) bool { return !slices.Contains(c, p) }, math.MaxInt
	for i := 0; i < len(l.racks) && least > 0; i++ {
		if slices.ContainsFunc(l.racks[i], free) {
			least = min(least, c.overlap(l.racks[i][0]))
		}
	}
	return func(p *process) bool { return !free(p) || c.overlap(p) > least }
}
