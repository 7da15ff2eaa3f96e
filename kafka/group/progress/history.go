package progress

import (
	"bytes"
	"cmp"
	"slices"

	"millrace/engine/model"
)

// Member is a member of a group.
type Member struct {
	ID       string `json:"id"`
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	Awaited  bool   `json:"-"` // A rebalance waits for it.
}

// Membership is the state of a group's members. It does not change once it is made.
type Membership struct {
	Members     []Member
	Assigned    []Assignment   // In the order of CompareIDs.
	Subscribed  []Subscription // Set where the members assign the partitions, and so may leave some out.
	Epoch       int32
	Rebalancing bool
	AllRejoin   bool // The rebalance concerns all members, and not only those whose partitions move.
}

// Subscription is a topic that a member subscribes to.
type Subscription struct {
	ID         model.TopicID
	Partitions int32
}

// Assignment says which member has a partition.
type Assignment struct {
	ID     model.ShardID
	Member int32 // An index of Members.
}

// SortAssigned puts Assigned in order. It first adds the subscribed partitions that no member has, so that they get a verdict. If no
// member has any, the group has yet to assign them, or does so in a form of its own.
func (m *Membership) SortAssigned() {
	byID := func(a, b Assignment) int { return CompareIDs(a.ID, b.ID) }
	slices.SortFunc(m.Assigned, byID)
	given := m.Assigned
	if len(given) == 0 {
		return
	}

	for _, s := range m.Subscribed {
		for p := range s.Partitions {
			a := Assignment{ID: model.ShardID{Topic: s.ID, Partition: p}, Member: nobody}
			if _, found := slices.BinarySearchFunc(given, a, byID); !found {
				m.Assigned = append(m.Assigned, a)
			}
		}
	}
	slices.SortFunc(m.Assigned, byID)
}

// Commit is a group's committed offset in a partition. For a share group it is the start offset.
type Commit struct {
	ID     model.ShardID
	Offset int64
	At     float64
	Copied bool // A mirror has copied it, and renews it even if no consumer has.
	// Share groups have these in place of At.
	Unfinished int64
	Holder     string // The id of the member that has the record at Offset.
	Unanswered bool   // The leader has not told the state, so only ID is set.
}

// Rejoin is a running consumer that has lost its membership and has joined anew.
type Rejoin struct {
	ClientID    string
	Count       int
	Left        bool    // The last time it left by itself, and was not removed.
	PollSeconds float64 // Its max.poll.interval.ms.
}

// Observation is a group at one moment.
type Observation struct {
	ID         string
	Share      bool
	MaySkip    bool        // Its owner accepts that records are deleted before it reads them.
	Epoch      int32       // Its epoch or generation, which is 0 if it never had members.
	Membership *Membership // Nil without members.
	Commits    []Commit    // In the order of CompareIDs.
	Rejoin     *Rejoin     // The consumer that has done so most often, or nil.
	Outsiders  Outsiders

	OffsetRetention float64 // For how long offsets outlast their commit and the last member. 0 is for ever.
	EmptiedAt       float64 // When its last member left, if that is stored.

	PartitionsOf func(model.TopicID) int // If it is set, a group without members also lags where it has no offset.
}

// CompareIDs orders partitions.
func CompareIDs(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// History holds what is remembered of groups and their partitions. Reports may run concurrently with each other, but not with the
// other methods.
type History struct {
	groups     map[string]*group
	partitions map[model.ShardID]*partition
	whole      map[model.TopicID]*wholeTopic // Of the last round.
	wanted     map[model.TopicID]*wholeTopic // Of this one.
	asked      []*partition                  // In the order of the questions.
	round      uint32
	now        float64

	bytes, bookmarks, omitted int // Of this round's observations.

	merged  []bookmark // Scratch space, as is readers.
	readers []reader
}

// group is the history of one group.
type group struct {
	bookmarks  []bookmark // In the order of CompareIDs.
	membership *Membership
	rejoin     *Rejoin
	refusals   *refusals

	offsetRetention, emptiedAt float64 // See Observation.

	lastAlive   float64 // When it last had members.
	rebalancing float64 // For how long it has been without a break.
	epoch       int32
	round       uint32
	share       bool
	maySkip     bool
	judged      bool
	changed     bool // Its epoch has, since the last round.
	returned    bool // Members have come since the last round, in which it had none.
}

// The memory of the parts of a History, in bytes. TestAccountedBytesAreNearTheHeap checks these.
const (
	groupBytes     = 232
	memberBytes    = 56
	assignedBytes  = 24
	bookmarkBytes  = 256 + 32 + 32 // With its probe and finding.
	partitionBytes = 376 + arrivalsMax*24
)

// NewHistory returns a history without groups.
func NewHistory() *History {
	return &History{groups: map[string]*group{}, partitions: map[model.ShardID]*partition{}, round: 1,
		whole: map[model.TopicID]*wholeTopic{}, wanted: map[model.TopicID]*wholeTopic{}}
}

// Size returns the number of bookmarks that this round has observed so far, and that of those for which it had no room.
func (h *History) Size() (bookmarks, omitted int) { return h.bookmarks, h.omitted }

// Membership returns a group's last membership, or nil.
func (h *History) Membership(id string) *Membership {
	if g := h.groups[id]; g != nil {
		return g.membership
	}
	return nil
}

// Observe adds a group to this round, unless the round's memory might then exceed bytesMax. topicOf returns the name of a
// partition's topic, or "" if there is no such partition. It keeps o's Membership and Rejoin.
func (h *History) Observe(o *Observation, bytesMax int, topicOf func(model.ShardID) string) {
	m := cmp.Or(o.Membership, &Membership{})
	own := groupBytes + len(o.ID) + memberBytes*len(m.Members) + assignedBytes*(len(m.Assigned)+len(m.Subscribed))
	if n := max(len(o.Commits), len(m.Assigned)); h.bytes+own+n*(bookmarkBytes+partitionBytes) > bytesMax {
		h.omitted += n
		return
	}

	g := h.groups[o.ID]
	if g == nil || g.share != o.Share {
		g = &group{epoch: o.Epoch, share: o.Share}
		h.groups[o.ID] = g
	}
	g.changed = o.Epoch != g.epoch
	g.returned = g.membership == nil && (g.changed || o.Membership != nil)
	g.epoch, g.round = o.Epoch, h.round
	g.membership, g.rejoin = o.Membership, o.Rejoin
	g.maySkip = o.MaySkip
	g.offsetRetention = o.OffsetRetention
	g.emptiedAt = o.EmptiedAt
	g.observeRefusals(&o.Outsiders, h.now)

	// The three lists have one order, and are merged.
	h.merged = h.merged[:0]
	old, commits, assigned := g.bookmarks, o.Commits, m.Assigned
	for len(commits)+len(assigned) > 0 {
		c := Commit{Offset: uncommitted}
		if len(assigned) == 0 || (len(commits) > 0 && CompareIDs(commits[0].ID, assigned[0].ID) <= 0) {
			c, commits = commits[0], commits[1:]
		} else {
			c.ID = assigned[0].ID
		}
		owner := int32(nobody)
		for ; len(assigned) > 0 && assigned[0].ID == c.ID; assigned = assigned[1:] {
			owner = assigned[0].Member
		}
		if o.Share {
			owner = int32(slices.IndexFunc(m.Members, func(m Member) bool { return m.ID == c.Holder }))
		}

		for len(old) > 0 && old[0].log.ID != c.ID && CompareIDs(old[0].log.ID, c.ID) < 0 {
			old = old[1:]
		}
		var p bookmark
		if len(old) > 0 && old[0].log.ID == c.ID { //rule: a bookmark stays with its partition; off: len(old) > 0
			p = old[0]
		} else {
			if c.Unanswered {
				c.Offset = uncommitted
			}
			p = newBookmark(h.partition(c.ID), &c)
		}
		if h.use(p.log, topicOf) {
			if o.Share {
				p.observeQueue(&c, h.now)
			}
			p.observe(&c, owner, h.now)
			if o.Outsiders.Reset {
				p.streak = 0
			}
			p.ask()
			h.merged = append(h.merged, p)
		}
	}
	if len(h.merged) != len(g.bookmarks) {
		g.bookmarks = make([]bookmark, len(h.merged))
	}
	copy(g.bookmarks, h.merged)

	h.bytes += own + bookmarkBytes*len(g.bookmarks)
	h.bookmarks += len(g.bookmarks)
	h.wantWholeTopics(g, o)
}

func (h *History) partition(id model.ShardID) *partition {
	p := h.partitions[id]
	if p == nil {
		p = &partition{Question: Question{ID: id}}
		h.partitions[id] = p
	}
	return p
}

// use adds a partition to this round, and reports whether it exists.
func (h *History) use(p *partition, topicOf func(model.ShardID) string) bool {
	if p.round != h.round {
		topic := topicOf(p.ID)
		if topic == "" {
			return false
		}
		p.topic = topic
		p.round = h.round
		p.Probes = nil // The last round's may still be on their way to a leader.
		h.asked = append(h.asked, p)
		h.bytes += partitionBytes
	}
	return true
}

// Questions ends a round's observations. It forgets the groups that were not among them.
func (h *History) Questions() []Question {
	for id, g := range h.groups {
		if g.round != h.round {
			delete(h.groups, id)
		}
	}
	for id, p := range h.partitions {
		if p.round != h.round {
			delete(h.partitions, id)
		}
	}

	questions := make([]Question, len(h.asked))
	for i, p := range h.asked {
		questions[i] = p.Question
	}
	return questions
}

// Judge ends a round. answers has one element for each question.
func (h *History) Judge(now float64, answers []Answer) {
	for i, p := range h.asked {
		p.update(&answers[i], now)
		p.Write = p.writeRate(now-rateSpan, now)
	}
	h.sumWholeTopics()

	r := round{now: now, step: min(max(now-h.now, 0), stepMax)}
	for _, g := range h.groups {
		r.group = g
		h.readers = r.judge(h.readers)
	}

	for _, p := range h.asked {
		p.Probes, p.Findings = nil, nil
		p.probesToStart = 0
	}
	clear(h.asked)
	h.asked, h.merged = h.asked[:0], nil
	h.bytes, h.bookmarks, h.omitted = 0, 0, 0
	h.now = now
	h.round++
}
