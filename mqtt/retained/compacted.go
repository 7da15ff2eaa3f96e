package retained

import (
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

const (
	// eagerNamesMax is how many names of a compacted topic are indexed before any subscription has asked for them.
	eagerNamesMax = 10_000
	// unrelatedLagMax is the index's lag, in records, beyond which a lookup no longer waits for a compacted topic that
	// claims none of the filter's names.
	unrelatedLagMax = 4096
)

// compactedTopic is the index's state for a compacted topic that claims names. Indexing such a topic means reading it from
// its start, so a large one is only indexed on demand.
type compactedTopic struct {
	name    string
	names   int  // The number of its names in the index.
	wanted  bool // A subscription has asked for its names.
	dormant bool // It is large and not wanted, and therefore not indexed.
	// indexed has the partitions that are being indexed, each with the reader's offset from before it was rewound.
	indexed map[*topics.Feed]int64
}

// indexes reports whether the last record of each key in a compacted partition is in the index, or is being read into it.
func (x *Index) indexes(id model.ShardID) bool {
	t := x.compacted[id.Topic]
	if t == nil {
		return false
	}
	_, ok := t.indexed[x.catalog.Known(id)]
	return ok
}

// followCompacted starts and stops the indexing of compacted topics.
func (x *Index) followCompacted() {
	for id, t := range x.compacted {
		if f := x.catalog.Known(model.ShardID{Topic: id}); f == nil || !f.IsTable() {
			delete(x.compacted, id)
		} else if t.names > eagerNamesMax && !t.wanted && !t.dormant {
			x.suspend(t)
		}
	}
	for _, f := range x.reader.Feeds() {
		if !f.IsTable() || x.indexes(f.ID) {
			continue
		}
		t := x.compacted[f.ID.Topic]
		if t == nil {
			t = &compactedTopic{name: f.Topic.Name, indexed: map[*topics.Feed]int64{}}
			x.compacted[f.ID.Topic] = t
		}
		if t.dormant {
			continue
		}
		if was, ok := x.reader.Rewind(f); ok {
			t.indexed[f] = was
		}
	}
}

// suspend stops indexing a topic. prune removes its names later.
func (x *Index) suspend(t *compactedTopic) {
	for f, offset := range t.indexed {
		x.reader.SkipTo(f, offset)
	}
	t.dormant = true
	clear(t.indexed)
}

// covers reports whether the index reflects all records below the positions that a lookup of a filter depends on. It also
// starts indexing the compacted topics that claim names of the filter.
func (x *Index) covers(text string, positions []stored.Position) bool {
	x.followCompacted()
	if len(x.compacted) == 0 {
		return x.reader.Reached(positions)
	}
	related := x.catalog.TopicsOf(text)
	for _, t := range x.compacted {
		if slices.Contains(related, t.name) {
			t.wanted, t.dormant = true, false
		}
	}
	x.Run()
	missing := func(p stored.Position) bool {
		t, f := x.compacted[p.Shard.Topic], x.catalog.Feed(p.Shard)
		switch {
		case t == nil || !f.In(x.reader.Feeds()):
		case !slices.Contains(related, t.name) && (t.dormant || p.Offset-max(x.reader.Position(f).Offset, 0) > unrelatedLagMax):
			return false
		case p.Offset > 0 && !x.indexes(p.Shard):
			return true
		}
		return !x.reader.Reached([]stored.Position{p})
	}
	return !slices.ContainsFunc(positions, missing)
}
