package mqtt

import (
	"slices"

	"millrace/engine/model"
)

const (
	// eagerNamesMax is how many names of a compacted topic are indexed before a subscription asks for its claims.
	eagerNamesMax = 10_000
	// unrelatedLagMax is the backlog, in records, beyond which a look-up no longer waits for a compacted topic that does
	// not claim its names.
	unrelatedLagMax = 4096
)

// compactedTopic is the retained view's state of a compacted topic that claims names. Indexing it means reading it from
// its start, so a large one is indexed on demand.
type compactedTopic struct {
	name    string
	names   int
	wanted  bool
	dormant bool            // large and not wanted
	indexed map[*feed]int64 // where the view was when it went back to the start of each partition
}

// indexes reports whether the last records of a feed's keys are in the index, or on their way there.
func (v *retainedView) indexes(id model.ShardID) bool {
	t := v.compacted[id.Topic]
	if t == nil {
		return false
	}
	_, ok := t.indexed[v.loop.feeds[id]]
	return ok
}

// followCompacted starts and stops the indexing of compacted topics.
func (v *retainedView) followCompacted() {
	for id, t := range v.compacted {
		if f := v.loop.feeds[model.ShardID{Topic: id}]; f == nil || !f.isTable() {
			delete(v.compacted, id)
		} else if t.names > eagerNamesMax && !t.wanted && !t.dormant {
			v.suspend(t)
		}
	}
	for _, f := range v.feeds {
		if !f.isTable() || v.indexes(f.id) {
			continue
		}
		t := v.compacted[f.id.Topic]
		if t == nil {
			t = &compactedTopic{name: f.topic.Name, indexed: map[*feed]int64{}}
			v.compacted[f.id.Topic] = t
		}
		if t.dormant {
			continue
		}
		if c := v.needCursor(f); v.locate(c) && !c.loading {
			t.indexed[f] = v.position(f).Offset
			v.leaveTail(c, 0)
			v.wake()
		}
	}
}

// suspend gives up indexing a topic. prune removes its names.
func (v *retainedView) suspend(t *compactedTopic) {
	for f, offset := range t.indexed {
		if c := v.cursor(f); c != nil && !c.live {
			c.next = max(c.next, min(offset, f.end))
		}
	}
	t.dormant = true
	clear(t.indexed)
}

// covers reports whether the index has what a look-up needs of the records below some positions. It starts the
// indexing of the compacted topics that claim the filter's names.
func (v *retainedView) covers(filter string, positions []position) bool {
	v.followCompacted()
	if len(v.compacted) == 0 {
		return v.reached(positions)
	}
	related := v.loop.topicsOf(filter)
	for _, t := range v.compacted {
		if slices.Contains(related, t.name) {
			t.wanted, t.dormant = true, false
		}
	}
	v.run()
	return !slices.ContainsFunc(positions, func(p position) bool {
		t, f := v.compacted[p.Shard.Topic], v.loop.feed(p.Shard)
		switch {
		case t == nil || !hasFeed(v.feeds, f):
		case !slices.Contains(related, t.name) && (t.dormant || p.Offset-max(v.position(f).Offset, 0) > unrelatedLagMax):
			return false
		case p.Offset > 0 && !v.indexes(p.Shard):
			return true
		}
		return !v.reached([]position{p})
	})
}
