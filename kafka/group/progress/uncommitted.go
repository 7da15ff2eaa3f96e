package progress

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sort"

	"millrace/engine/model"
)

// A group that has stopped may have committed in only some partitions of a topic. All records of the others count as its lag, and they
// expire like any unread ones. But they get no bookmark and are never trouble, since its consumers may not be meant to read them.

// Uncommitted sums up the partitions in which a stopped group has records to read, but no offset.
type Uncommitted struct {
	Partitions int   `json:"partitions"`
	Lag        int64 `json:"lag"`
	Unknown    int   `json:"unknown,omitempty"` // Further partitions without an offset, which were not examined.
}

// add adds another sum so many times.
func (u *Uncommitted) add(o Uncommitted, times int) {
	u.Partitions += times * o.Partitions
	u.Lag += int64(times) * o.Lag
	u.Unknown += times * o.Unknown
}

// wholeTopic is a topic in which such a group has committed. All those groups share it, so that the work for each grows only with its
// offsets.
type wholeTopic struct {
	count      int
	partitions []*partition // By number. It lacks those for which the history has no room.

	total  Uncommitted  // For a group without any offset.
	filled []*partition // Those that have records. The first expires soonest.
}

// wantWholeTopics notes the topics in which a stopped group lacks offsets.
func (h *History) wantWholeTopics(g *group, o *Observation) {
	if g.membership != nil || g.share || o.PartitionsOf == nil {
		return
	}
	for bookmarks := range g.topics {
		id := bookmarks[0].log.ID.Topic
		if bookmarks[0].attended || bookmarks[0].left || h.wanted[id] != nil {
			continue
		}
		if count := o.PartitionsOf(id); len(bookmarks) < count {
			h.wanted[id] = &wholeTopic{count: count}
		}
	}
}

// ObserveWholeTopics adds the partitions of those topics to this round. It follows the last Observe, so that they take no group's room.
func (h *History) ObserveWholeTopics(bytesMax int, topicOf func(model.ShardID) string) {
	for _, id := range slices.SortedFunc(maps.Keys(h.wanted), func(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) }) {
		t := h.wanted[id]
		for number := 0; number < t.count && h.bytes+partitionBytes <= bytesMax; number++ {
			p := h.partition(model.ShardID{Topic: id, Partition: int32(number)})
			if !h.use(p, topicOf) {
				break
			}
			if p.Start < p.End {
				p.Probes = append(p.Probes, Probe{Offset: p.Start, Forecast: true})
				p.probesToStart = int32(len(p.Probes))
			}
			t.partitions = append(t.partitions, p)
			h.bookmarks++ // It takes about as much work.
		}
	}
}

// sumWholeTopics follows the leaders' answers, and hands this round's topics to the reports.
func (h *History) sumWholeTopics() {
	for _, t := range h.wanted {
		for number := range t.count {
			one := t.at(number)
			t.total.add(one, 1)
			if one.Partitions > 0 {
				t.filled = append(t.filled, t.partitions[number])
			}
		}
		slices.SortStableFunc(t.filled, func(a, b *partition) int { return cmp.Compare(a.startExpiry, b.startExpiry) })
	}
	h.whole, h.wanted = h.wanted, h.whole
	clear(h.wanted)
}

// at returns what a partition adds for a group that has no offset in it.
func (t *wholeTopic) at(number int) Uncommitted {
	switch {
	case number >= t.count: // The topic has grown since.
		return Uncommitted{}
	case number >= len(t.partitions) || !t.partitions[number].Known:
		return Uncommitted{Unknown: 1}
	}
	if p := t.partitions[number]; p.Start < p.End {
		return Uncommitted{Partitions: 1, Lag: p.End - p.Start}
	}
	return Uncommitted{}
}

// addUncommitted adds those partitions to the report of a group. If detailed is set, it returns them.
func (h *History) addUncommitted(r *Report, g *group, detailed bool, sees func(topic string) bool) (rows []Partition) {
	if g.membership != nil || g.share {
		return nil
	}

	var sum Uncommitted
	expiry := Never
	for bookmarks := range g.topics {
		t := h.whole[bookmarks[0].log.ID.Topic]
		if t == nil || bookmarks[0].attended || bookmarks[0].left || !sees(bookmarks[0].log.topic) {
			continue
		}
		sum.add(t.total, 1)
		for i := range bookmarks {
			sum.add(t.at(int(bookmarks[i].log.ID.Partition)), -1)
		}

		for _, p := range t.filled {
			_, committed := sort.Find(len(bookmarks), func(i int) int { return cmp.Compare(p.ID.Partition, bookmarks[i].log.ID.Partition) })
			if committed {
				continue
			}
			expiry = min(expiry, p.startExpiry)
			if !detailed {
				break
			}
			rows = append(rows, p.uncommittedRow())
		}
	}
	if sum == (Uncommitted{}) {
		return nil
	}

	r.Uncommitted = &sum
	if sum.Unknown > 0 {
		r.Lag = nil
	} else if r.Lag != nil {
		*r.Lag += sum.Lag
	}
	if expiry != Never && (r.ExpiresInSeconds == nil || expiry < *r.ExpiresInSeconds) {
		r.ExpiresInSeconds = rounded(expiry)
	}
	if r.BehindSeconds != nil && *r.BehindSeconds == 0 { // The age of those records is not known.
		r.BehindSeconds = nil
	}
	return rows
}

func (p *partition) uncommittedRow() Partition {
	row := Partition{Topic: p.topic, Partition: p.ID.Partition, Status: Status{Verdict: NoMember, Cause: NoCommit}, Offset: uncommitted,
		Start: p.Start, Lag: p.End - p.Start, WriteRate: *rounded(p.Write)}
	if p.startExpiry != Never {
		row.ExpiresInSeconds = rounded(p.startExpiry)
	}
	return row
}

// NeverRead reports whether a partition is one of those in a report's Uncommitted.
func (p *Partition) NeverRead() bool { return p.Verdict == NoMember && p.Cause == NoCommit }
