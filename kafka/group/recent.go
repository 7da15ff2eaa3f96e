package group

import (
	"cmp"
	"math"
	"slices"
)

// Recent returns the ids of up to n groups, the one with the newest commit first. Share groups commit elsewhere, and count as
// the newest. It reads the whole store, a slice at a time.
func (s *Store) Recent(n int) []string {
	type ranked struct {
		id        string
		committed int64
	}
	var best []ranked
	floor := int64(math.MinInt64)
	trim := func() {
		slices.SortStableFunc(best, func(a, b ranked) int { return cmp.Compare(b.committed, a.committed) })
		if len(best) > n {
			best, floor = best[:n], best[n].committed
		}
	}
	for from, more := "", true; more; {
		from, more = s.scan(from, func(id string, g *stored) bool {
			if committed := g.lastCommit(); committed > floor {
				best = append(best, ranked{id, committed})
			}
			return true
		})
		if len(best) >= 2*n || !more { // This sorts without the lock.
			trim()
		}
	}
	ids := make([]string, len(best))
	for i, r := range best {
		ids[i] = r.id
	}
	return ids
}

func (g *stored) lastCommit() (newest int64) {
	if g.kind == kindShare {
		return math.MaxInt64
	}
	for o := range g.offsets.all() {
		newest = max(newest, o.committed)
	}
	return newest
}

// EachID calls f with the ids of all groups, in order. f runs under the store's lock: it must not block or call the store.
func (s *Store) EachID(f func(id string)) { s.each(func(id string, _ *stored) { f(id) }) }

// EmptySummary returns the summary of a stored group that no coordinator has loaded, and that therefore has no members.
func (s *Store) EmptySummary(id string) (summary Summary, ok bool) {
	ok = s.read(id, func(g *stored) {
		summary = Summary{ID: id, Type: typeClassic, State: empty.String()}
		if g.kind != 0 {
			k, _ := kindOf(g.kind)
			summary.Type = k.name
		}
	})
	return summary, ok
}

// Loaded lists the groups that the coordinator holds, in no order. All those with members are among them.
func (l *Listing) Loaded() []Summary {
	list := make([]Summary, len(l.loaded))
	for i, g := range l.loaded {
		list[i] = Summary{g.ID, g.Type, g.shownState, g.Members}
	}
	return list
}
