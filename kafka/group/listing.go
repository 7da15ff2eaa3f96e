package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Summary is one row in a list of groups.
type Summary struct {
	ID, Type, State string
	Members         int
}

// Listing is what a coordinator knows of groups beyond the store. Its methods add the store's empty groups, which may be very many,
// so they should run on another goroutine than the coordinator's.
type Listing struct {
	store   *Store
	loaded  []listed
	deleted []string // The groups whose deletion is not applied yet.
}

type listed struct {
	Summary
	shownState string // For operators.
	protocol   string
}

// Listing returns the groups as of now. Its cost follows the number of groups that have members.
func (c *Coordinator) Listing() *Listing {
	c.loadLive()
	l := &Listing{store: c.store, loaded: make([]listed, 0, len(c.groups)), deleted: c.beingDeleted()}
	for _, g := range c.groups {
		s := g.summary()
		l.loaded = append(l.loaded, listed{s, c.shown(s).State, g.protocolName()})
	}
	return l
}

func (c *Coordinator) beingDeleted() (ids []string) {
	for id := range c.changing {
		if c.groups[id] == nil && c.isChanging(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// each calls f with the groups by id. It leaves out those that are not loaded, all of which are empty, unless all is set. f may run
// under the store's lock.
func (l *Listing) each(all bool, f func(listed)) {
	loaded := slices.SortedFunc(slices.Values(l.loaded), func(a, b listed) int { return strings.Compare(a.ID, b.ID) })
	if all {
		deleted, names := slices.Sorted(slices.Values(l.deleted)), kindNames()
		l.store.each(func(id string, g *stored) {
			wasLoaded := false
			for ; len(loaded) > 0 && loaded[0].ID <= id; loaded = loaded[1:] {
				wasLoaded = loaded[0].ID == id
				f(loaded[0])
			}
			if _, gone := slices.BinarySearch(deleted, id); gone || wasLoaded {
				return
			}
			protocol := names[g.kind]
			if g.kind == 0 {
				protocol = cmp.Or(g.classic, &storedClassic{}).ProtocolType
			}
			f(listed{Summary{ID: id, Type: names[g.kind], State: empty.String()}, empty.String(), protocol})
		})
	}
	for _, g := range loaded {
		f(g)
	}
}

// kindNames returns the type of each kind of group, which for a managed group is also its protocol type.
func kindNames() (names [changeKinds]string) {
	names[0] = typeClassic
	for _, k := range kinds() {
		names[k.change] = k.name
	}
	return names
}

// List returns the groups that are in one of the states and of one of the types, ignoring case. An empty filter matches all.
func (l *Listing) List(states, types []string) []kmsg.ListGroupsResponseGroup {
	hasState, hasType := filterOf(states), filterOf(types)
	list := []kmsg.ListGroupsResponseGroup{}
	if len(states)+len(types) == 0 {
		groups, _ := l.store.Sizes()
		list = slices.Grow(list, groups)
	}
	l.each(hasState(empty.String()), func(g listed) {
		if hasState(g.State) && hasType(g.Type) {
			list = append(list, kmsg.ListGroupsResponseGroup{Group: g.ID, ProtocolType: g.protocol, GroupState: g.State, GroupType: g.Type})
		}
	})
	return list
}

// filterOf returns a predicate that remembers its answers, since a request may have any number of names.
func filterOf(names []string) func(string) bool {
	answers := map[string]bool{}
	return func(name string) bool {
		matches, known := answers[name]
		if !known {
			matches = len(names) == 0 || slices.ContainsFunc(names, func(s string) bool { return strings.EqualFold(strings.TrimSpace(s), name) })
			answers[name] = matches
		}
		return matches
	}
}

// Summaries lists all groups by id.
func (l *Listing) Summaries() []Summary {
	groups, _ := l.store.Sizes()
	list := make([]Summary, 0, groups)
	l.each(true, func(g listed) { list = append(list, Summary{g.ID, g.Type, g.shownState, g.Members}) })
	return list
}

// Summaries is Listing.Summaries on the coordinator's goroutine.
func (c *Coordinator) Summaries() []Summary { return c.Listing().Summaries() }

// states counts the groups by type and state.
func (c *Coordinator) states() map[GroupState]int {
	states := make(map[GroupState]int)
	for s := range stateCount {
		states[GroupState{typeClassic, s.String()}] = 0
	}
	for _, k := range kinds() {
		for _, state := range append(k.states, stateSetAside) {
			states[GroupState{k.name, state}] = 0
		}
	}
	known := c.beingDeleted()
	for id, g := range c.groups {
		s := c.shown(g.summary())
		states[GroupState{s.Type, s.State}]++
		known = append(known, id)
	}
	counts := c.store.countEmpty(known)
	for kind, name := range kindNames() {
		if name != "" {
			states[GroupState{name, empty.String()}] += counts[kind]
		}
	}
	return states
}

// countEmpty counts the groups without members by their kind, but for those named.
func (s *Store) countEmpty(except []string) (counts [changeKinds]int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for kind := range counts {
		counts[kind] = s.byKind[kind].empty
	}
	for _, id := range except {
		if _, live := s.live[id]; live {
			continue
		}
		if g := s.groupLocked(id); g != nil {
			counts[g.kind]--
		}
	}
	return counts
}
