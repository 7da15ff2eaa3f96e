package txn

import (
	"cmp"
	"slices"
	"time"
)

// A new coordinator shares its goroutine with the groups, so it must not load all ids before it serves. It begins with the unfinished
// transactions, loads any other id when a request names it, and the rest in slices. No id is deleted until all are loaded, since it
// would be loaded again.

const (
	sliceIDsMax = 4096
	slicePause  = time.Millisecond
)

// unloaded is what a coordinator has yet to load.
type unloaded struct {
	stored Table
	states []*State      // The longest idle first. Some may have been loaded out of turn.
	ids    int           // The number of ids that are not loaded.
	due    time.Duration // When the next slice is loaded.
}

// beginLoading loads the unfinished transactions and resumes them, and then a first slice.
func (c *Coordinator) beginLoading(stored Table) {
	states := slices.AppendSeq(make([]*State, 0, stored.Len()), stored.All())
	slices.SortFunc(states, func(a, b *State) int { return cmp.Compare(a.Updated, b.Updated) })
	c.unloaded = unloaded{stored: stored, states: states, ids: len(states)}
	c.bytes = stored.Bytes()

	for _, s := range states {
		if s.Phase == Ongoing {
			// The last coordinator's clock may have been ahead, so at most a whole timeout remains.
			timeout := int64(s.Timeout)
			remaining := min(s.Started+timeout-c.now.Earliest(), timeout)
			e := c.load(s)
			e.deadline = c.now.Monotonic + time.Duration(remaining)*time.Millisecond
		} else if s.Phase.Decided() { //rule: a new coordinator resumes markers; off: false
			e := c.load(s)
			c.writeMarkers(e)
		}
	}

	c.loadSlice()
}

func (c *Coordinator) loading() bool { return len(c.unloaded.states) > 0 }

// count returns the number of ids, loaded or not.
func (c *Coordinator) count() int { return len(c.ids) + c.unloaded.ids }

// find returns the entry of an id, which it loads if necessary, or nil if there is none.
func (c *Coordinator) find(id string) *entry {
	if e := c.ids[id]; e != nil || !c.loading() {
		return e
	}
	if s := c.unloaded.stored.Get(id); s != nil {
		return c.load(s)
	}
	return nil
}

func (c *Coordinator) load(s *State) *entry {
	c.unloaded.ids--
	c.bytes -= s.Bytes() // It has been counted from the start, and apply counts it again.
	return c.apply(new(s.Whole()))
}

// loadSlice loads the most recently used of the remaining ids, and puts them in front of all that were used later. The front of a
// list of Coordinator.byUse is evicted first.
func (c *Coordinator) loadSlice() {
	b := &c.unloaded
	rest := max(len(b.states)-sliceIDsMax, 0)
	for _, s := range slices.Backward(b.states[rest:]) {
		e := c.ids[s.ID]
		if e == nil {
			e = c.load(s)
		}
		if e.Updated == s.Updated { // An id that has changed since it was loaded keeps its place.
			c.listOf(e).MoveToFront(e.use)
		}
	}

	b.states = b.states[:rest]
	b.due = c.now.Monotonic + slicePause
	if rest == 0 {
		*b = unloaded{}
	}
}

// loadAll loads all the rest at once, for a caller that has to see every id.
func (c *Coordinator) loadAll() {
	for c.loading() {
		c.loadSlice()
	}
}
