package group

import (
	"maps"
	"slices"

	"github.com/RaduBerinde/btreemap"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// stored is the durable state of one group.
type stored struct {
	classic *storedClassic // Nil until a generation has completed its assignment.
	managed *storedManaged // Nil unless it is a managed group.
	offsets offsetList
	staged  *stagedTree // Nil if it would be empty.
	shares  map[model.ShardID]SharePartition

	generation int32  // The newest generation that has started.
	version    uint32 // See Store.version.
	unused     uint32 // Its key in Store.unused, or 0.
	kind       byte   // The kind of Change that built managed.
	live       bool   // Whether it is in Store.live.
}

type storedClassic struct {
	Classic
	memberBytes int32
	version     uint32 // See Store.version.
}

// storedManaged is the state of a managed group. Without members it is kept encoded, which takes a thirtieth of the memory.
type storedManaged struct {
	state   durable // Nil if the group has no members.
	encoded string  // Otherwise, the steps that rebuild it.
	// emptied is managed.emptied of a group that the coordinator has unloaded. It is not replicated, and views do not read it.
	emptied int64
	epoch   int32
	version uint32 // See Store.version.
}

// The memory of the parts of a store, in bytes, without their texts. TestAccountedBytesAreNearTheHeap checks these.
const (
	groupBytes         = 80 + 44 // With its place in the tree.
	indexBytes         = 48      // A place in Store.live or Store.unused.
	classicBytes       = 96
	classicMemberBytes = 128
	managedBytes       = 48
	pageBytes          = 32
	offsetBytes        = 40
	extraBytes         = 24
	topicBytes         = 96
	stagedBytes        = 200
	shareBytes         = 88
	mapBytes           = 400 // A map of staged offsets or share-partitions with few entries.
)

// deliveryBytes returns the memory that a share-partition of a group needs outside of this package, on a node that leads it and
// the state topic: its loaded window, and a key in each of that topic's 8 partitions.
func deliveryBytes(group string) int { return 2200 + 9*len(group) }

// textBytes returns the memory of a string's or slice's bytes.
func textBytes[T string | []byte](text T) int { return (len(text) + 15) &^ 15 }

// usage is memory in bytes.
type usage struct {
	kept int // What stays when clients leave: groups, committed offsets and share-partitions.
	live int // Members and staged offsets.
}

func (m *ClassicMember) bytes() int {
	return classicMemberBytes + textBytes(m.ID) + textBytes(m.InstanceID) + textBytes(m.ClientID) + textBytes(m.Host) +
		textBytes(m.Metadata) + textBytes(m.Assignment)
}

// setClassic takes ownership of c, which may be nil.
func (g *stored) setClassic(c *Classic) {
	g.classic = nil
	if c == nil {
		return
	}
	g.classic = &storedClassic{Classic: *c, version: g.version}
	for i := range c.Members {
		g.classic.memberBytes += int32(c.Members[i].bytes())
	}
}

// classicCopy returns a copy of the classic state that later changes do not reach, or nil.
func (g *stored) classicCopy() *Classic {
	if g.classic == nil {
		return nil
	}
	c := g.classic.Classic
	c.Members = slices.Clone(c.Members)
	return &c
}

// setManaged takes ownership of state.
func (g *stored) setManaged(kind byte, state durable) {
	if !state.Exists() {
		g.managed, g.kind = nil, 0
		return
	}
	g.managed, g.kind = &storedManaged{state: state, epoch: state.Epoch(), version: g.version}, kind
	if state.Members() == 0 {
		g.managed.state, g.managed.encoded = nil, string(appendSteps(nil, state.steps()))
	}
}

// steps returns the steps that rebuild a managed group.
func (g *stored) steps() []step {
	if g.managed.state != nil {
		return g.managed.state.steps()
	}
	r := reader{fields.New([]byte(g.managed.encoded))}
	return r.steps(g.kind)
}

// state returns the state of a managed group. It is read-only if a view may have it.
func (g *stored) state() durable {
	if g.managed.state != nil {
		return g.managed.state
	}
	k, _ := kindOf(g.kind)
	state := k.newState()
	if _, err := applySteps(state, g.steps()); err != nil {
		panic("group: cannot rebuild a state from its own steps: " + err.Error())
	}
	return state
}

func (g *stored) hasMembers() bool {
	if g.managed != nil {
		return g.managed.state != nil
	}
	return g.classic != nil && len(g.classic.Members) > 0
}

// hasData reports whether the group has anything that its users would miss.
func (g *stored) hasData() bool { return len(g.offsets) > 0 || g.staged != nil || len(g.shares) > 0 }

// usage returns the group's memory without the entries of offsets, staged and shares, which are counted as they change.
func (g *stored) usage(id string) (u usage) {
	u.kept = groupBytes + textBytes(id)
	if g.live || g.unused != 0 {
		u.kept += indexBytes + textBytes(id)
	}
	if c := g.classic; c != nil {
		u.kept += classicBytes + textBytes(c.ProtocolType)
		u.live += int(c.memberBytes) + textBytes(c.Protocol) + textBytes(c.Leader)
	}
	if m := g.managed; m != nil {
		u.kept += managedBytes + textBytes(m.encoded)
		if m.state != nil {
			u.live += 2 * m.state.Bytes() // The coordinator has a copy, and any node may become the coordinator.
		}
	}
	if g.staged != nil {
		u.live += mapBytes
	}
	if len(g.shares) > 0 {
		u.kept += mapBytes + len(g.shares)*deliveryBytes(id)
	}
	return u
}

// groupTree holds groups by id.
type groupTree = btreemap.BTreeMap[string, *stored]

const treeDegree = 32

// groupLocked returns a group for reading, or nil.
func (s *Store) groupLocked(id string) *stored {
	_, g, _ := s.groups.Get(id)
	return g
}

// editLocked is the only way to change a group. It creates the group if necessary, and deletes it if edit leaves no state.
func (s *Store) editLocked(id string, edit func(g *stored)) {
	g := s.groupLocked(id)
	if g != nil {
		s.countLocked(id, g, -1)
	}
	if g == nil || g.version != s.version {
		g = g.clone(s.version)
		s.groups.ReplaceOrInsert(id, g)
	}
	edit(g)
	exists := g.classic != nil || g.generation != 0 || g.managed != nil || g.hasData()
	s.indexLocked(id, g, exists)
	if exists {
		s.countLocked(id, g, 1)
	} else {
		s.groups.Delete(id)
	}
	s.watch.note(id)
}

// clone returns a copy of g, which may be nil. Members, staged offsets and pages of offsets stay shared until they change.
func (g *stored) clone(version uint32) *stored {
	if g == nil {
		return &stored{version: version}
	}
	own := *g
	own.version, own.offsets, own.shares = version, slices.Clone(g.offsets), maps.Clone(g.shares)
	if g.staged != nil {
		own.staged = g.staged.Clone()
	}
	return &own
}

// countLocked adds a group to the totals, or with a sign of -1 removes it.
func (s *Store) countLocked(id string, g *stored, sign int) {
	u := g.usage(id)
	s.usage.kept += sign * u.kept
	s.usage.live += sign * u.live
	s.byKind[g.kind].groups += sign
	if !g.live {
		s.byKind[g.kind].empty += sign
	}
}

// indexLocked brings Store.live and Store.unused up to date for a group that has changed.
func (s *Store) indexLocked(id string, g *stored, exists bool) {
	if live := g.hasMembers(); live != g.live {
		g.live = live
		if live {
			s.live[id] = struct{}{}
		} else {
			delete(s.live, id)
		}
	}
	if g.unused != 0 {
		s.unused.Delete(g.unused)
		g.unused = 0
	}
	if exists && !g.live &&
		!g.hasData() { //rule: groups with offsets are never evicted; off: true
		s.lastUnused = max(s.lastUnused+1, 1)
		g.unused = s.lastUnused
		s.unused.ReplaceOrInsert(g.unused, id)
	}
}
