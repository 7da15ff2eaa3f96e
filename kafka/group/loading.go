package group

import "time"

// A coordinator holds only the groups that are in use. It loads any other from the store when a request names it, and unloads a
// group that has no members once the store has all its changes. So a group that has unapplied changes and is not loaded is one
// that is being deleted.

const (
	// sliceGroupsMax is how many groups the coordinator loads or sweeps before it serves requests again, for slicePause.
	sliceGroupsMax = 128
	slicePause     = time.Millisecond
	// blanksMax limits Coordinator.blanks.
	blanksMax = 256
)

// touch says that a group may be ready to be unloaded once the changes up to sequence number after are applied.
type touch struct {
	group string
	after uint64
	bytes int // Its part of Coordinator.promised.
}

// group returns the group of an id, or nil if there is none.
func (c *Coordinator) group(id string) anyGroup {
	if g := c.groups[id]; g != nil || c.isChanging(id) {
		return g
	}
	if k, ok := c.store.kept(id); ok {
		c.loadKept(k)
		c.touch(id, 0)
	}
	return c.groups[id]
}

// isChanging reports whether a group has changes that are not applied yet.
func (c *Coordinator) isChanging(id string) bool { return c.changing[id] > c.applied }

func (c *Coordinator) loadKept(k kept) {
	defer c.contain(k.id, nil)
	if managed, ok := kindOf(k.kind); ok {
		managed.load(c, k.id, k.steps)
		c.groups[k.id].(anyManaged).base().emptied = k.emptied
		return
	}
	g := c.newGroup(k.id)
	if k.classic != nil {
		c.loadGroup(g, k.classic)
	}
	c.resume(g, k.generation)
}

// loadSlice loads some of the groups that have members, whose sessions must run even if no request names them.
func (c *Coordinator) loadSlice() {
	n := min(len(c.unloaded), sliceGroupsMax)
	for _, id := range c.unloaded[:n] {
		c.group(id)
	}
	c.unloaded = c.unloaded[n:]
	if len(c.unloaded) == 0 {
		c.unloaded = nil
		c.timers.stop(&c.loading)
		return
	}
	c.timers.set(&c.loading, c.now.Monotonic+slicePause, c.loadSlice)
}

// loadLive loads every group whose state is not Empty.
func (c *Coordinator) loadLive() {
	for len(c.unloaded) > 0 {
		c.loadSlice()
	}
	for id := range c.aside {
		c.group(id)
	}
}

func (c *Coordinator) touch(id string, bytes int) {
	c.touches = append(c.touches, touch{id, c.emitted, bytes})
	c.promised += bytes
}

// unloadIdle unloads the touched groups that are idle. It must not run during an operation, which may still use its group.
func (c *Coordinator) unloadIdle() {
	for len(c.touches) > 0 && c.touches[0].after <= c.applied {
		t := c.touches[0]
		c.touches, c.promised = c.touches[1:], c.promised-t.bytes
		if !c.isChanging(t.group) {
			delete(c.changing, t.group)
			c.unload(t.group)
		}
	}
	if len(c.touches) == 0 {
		c.touches = nil
	}
}

func (c *Coordinator) unload(id string) {
	g := c.groups[id]
	if g == nil || !g.idle(c) {
		return
	}
	if g.log().changed > 0 && (c.blanks[id] || len(c.blanks) < blanksMax) && !c.store.has(id) {
		c.blanks[id] = true
		return
	}
	if m, ok := g.(anyManaged); ok && m.base().emptied != 0 {
		c.store.noteEmptied(id, m.base().emptied)
	}
	g.drop(c)
}

// noteEmptied keeps managed.emptied for a group that the coordinator unloads. Without it, offsets would expire too early.
func (s *Store) noteEmptied(id string, emptied int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groupLocked(id); g != nil && g.managed != nil {
		g.managed.emptied = emptied
	}
}
