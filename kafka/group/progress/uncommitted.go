package progress

import "millrace/engine/model"

// A group that has stopped may have committed in only some partitions of a topic. All records of the others count as its lag, and they
// expire like any unread ones. But they get no bookmark and are never trouble, since its consumers may not be meant to read them.

// Uncommitted sums up the partitions in which a stopped group has records to read, but no offset.
type Uncommitted struct {
	Partitions int   `json:"partitions"`
	Lag        int64 `json:"lag"`
	Unknown    int   `json:"unknown,omitempty"` // Further partitions without an offset, which were not examined.
}

// wholeTopic is a topic in which such a group has committed. All those groups share it.
type wholeTopic struct {
	count      int
	partitions []*partition // By number. It lacks those for which the history has no room.
	round      uint32
}

// observeWholeTopics adds to this round all partitions of the topics in which a group without members lacks offsets.
func (h *History) observeWholeTopics(g *group, o *Observation, bytesMax int, topicOf func(model.ShardID) string) {
	if g.membership != nil || g.share || o.PartitionsOf == nil {
		return
	}
	for bookmarks := range g.topics {
		id := bookmarks[0].log.ID.Topic
		count := o.PartitionsOf(id)
		if known := h.whole[id]; len(bookmarks) >= count || (known != nil && known.round == h.round) {
			continue
		}

		t := &wholeTopic{count: count, round: h.round}
		h.whole[id] = t
		for number := 0; number < count && h.bytes+partitionBytes <= bytesMax; number++ {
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
		for number := range t.count {
			switch {
			case len(bookmarks) > 0 && int(bookmarks[0].log.ID.Partition) == number:
				bookmarks = bookmarks[1:]
			case number >= len(t.partitions) || !t.partitions[number].Known:
				sum.Unknown++
			case t.partitions[number].Start < t.partitions[number].End:
				p := t.partitions[number]
				sum.Partitions++
				sum.Lag += p.End - p.Start
				expiry = min(expiry, p.startExpiry)
				if detailed {
					rows = append(rows, p.uncommittedRow())
				}
			}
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
