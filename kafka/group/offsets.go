package group

import (
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
)

// Commit is a request to keep offsets.
type Commit struct {
	Group      string
	MemberID   string
	InstanceID *string
	Generation int32 // below 0: of nobody's, for clients that only keep offsets here
	Version    int16 // of the OffsetCommit request
	Retention  int64 // milliseconds; -1: the broker's
	Offsets    []CommitOffset

	transactionalID string // the offsets are staged
}

// CommitOffset is one offset of a Commit, of a partition that exists.
type CommitOffset struct {
	Topic       model.TopicID
	Name        string
	Partition   int32
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// Commit keeps offsets. done gets the code of each, in order, once they are kept.
func (c *Coordinator) Commit(now Now, req *Commit, done func(codes []int16)) {
	c.now = now
	done = once(done)
	lost := func() { done(slices.Repeat([]int16{kerr.NotCoordinator.Code}, len(req.Offsets))) }
	defer c.contain(req.Group, lost)
	if codes, w := c.putOffsets(req); w == nil {
		done(codes)
	} else {
		c.settle(w, func() { done(codes) }, lost)
	}
}

// putOffsets emits the offsets and returns the code of each. w is nil if the sender is refused.
func (c *Coordinator) putOffsets(req *Commit) (codes []int16, w *written) {
	w, err := c.committer(req)
	codes = slices.Repeat([]int16{code(err)}, len(req.Offsets))
	if err != nil {
		return codes, nil
	}
	kind, expires := kindPutOffset, int64(-1)
	if req.transactionalID != "" {
		kind = kindStageOffset
	}
	if req.Retention >= 0 {
		expires = c.now.Unix + req.Retention
	}
	for i := range req.Offsets {
		o := &req.Offsets[i]
		if longer(o.Metadata, c.o.OffsetMetadataMax) {
			codes[i] = kerr.OffsetMetadataTooLarge.Code
			continue
		}
		c.metrics.Commits++
		c.emit(w, Change{kind: kind, Group: req.Group, Topic: o.Topic, TopicName: o.Name, Partition: o.Partition, TransactionalID: req.transactionalID,
			Offset: Offset{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: strings.Clone(o.Metadata), Committed: c.now.Unix, Expires: expires}})
	}
	if g := c.classic(req.Group); g != nil {
		c.forgetUnused(g)
	}
	return codes, w
}

// longer tells whether s has more characters than most, as Java counts them: in units of UTF-16.
func longer(s string, most int) bool {
	if len(s) <= most {
		return false
	}
	n := 0
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n > most
}

// committer returns where the changes are counted of the group that a commit is for, when its sender may commit
// there.
func (c *Coordinator) committer(req *Commit) (*written, error) {
	switch g := c.groups[req.Group]; {
	case g != nil:
		return g.log(), g.mayCommit(c, req)
	case req.Generation >= 0 && req.Version >= 9:
		return nil, kerr.GroupIDNotFound
	case req.Generation >= 0:
		return nil, kerr.IllegalGeneration
	case len(c.groups) >= groupsMax:
		c.metrics.Refused++
		return nil, kerr.GroupMaxSizeReached
	}
	return c.newGroup(req.Group).log(), nil
}

// mayCommit refuses the whole request where one partition is not the sender's own.
func (g *consumerGroup) mayCommit(_ *Coordinator, req *Commit) error {
	check, err := g.State().CheckCommit(req.MemberID, req.InstanceID, req.Generation, req.transactionalID != "", req.Version)
	for i := 0; err == nil && i < len(req.Offsets); i++ {
		err = check.Partition(req.Offsets[i].Topic, req.Offsets[i].Partition)
	}
	if req.transactionalID != "" && code(err) == kerr.StaleMemberEpoch.Code { // producers know only the classic code
		return kerr.IllegalGeneration
	}
	return err
}

func (g *classic) mayCommit(c *Coordinator, req *Commit) error {
	if req.Generation < 0 && g.state == empty {
		return nil
	}
	if req.transactionalID != "" {
		return g.transactionalCommitter(req)
	}
	if req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil {
		return kerr.UnknownMemberID
	}
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == completing:
		return kerr.RebalanceInProgress
	}
	if m.join == nil && m.sync == nil {
		c.armSession(g, m, m.sessionTimeout)
	}
	return nil
}

// Place names a committed offset.
type Place struct {
	Topic     model.TopicID
	Name      string
	Partition int32
}

// DeleteOffsets forgets offsets of a group. done gets the error of all, or the code of each.
func (c *Coordinator) DeleteOffsets(now Now, group string, places []Place, done func(err error, codes []int16)) {
	c.now = now
	var codes []int16
	answer := once(func(err error) {
		if err != nil {
			codes = nil
		}
		done(err, codes)
	})
	lost := func() { answer(kerr.NotCoordinator) }
	defer c.contain(group, lost)
	g := c.groups[group]
	switch {
	case group == "":
		answer(kerr.InvalidGroupID)
		return
	case g == nil:
		answer(kerr.GroupIDNotFound)
		return
	}
	reads, err := g.reads()
	if err != nil {
		answer(err)
		return
	}
	w := g.log()
	codes = make([]int16, len(places))
	for i, p := range places {
		if reads(p.Name) {
			codes[i] = kerr.GroupSubscribedToTopic.Code
			continue
		}
		c.emit(w, Change{kind: kindDeleteOffset, Group: group, Topic: p.Topic, Partition: p.Partition})
	}
	c.settle(w, func() { answer(nil) }, lost)
}

func (g *classic) reads() (func(string) bool, error) {
	if g.state != empty && g.protocolType != consumer.ProtocolType {
		return nil, kerr.NonEmptyGroup
	}
	return func(topic string) bool { return g.state != empty && (g.subscribed == nil || g.subscribed[topic]) }, nil
}

// DeleteGroup forgets a group without members, with its offsets. done gets why not.
func (c *Coordinator) DeleteGroup(now Now, group string, done func(err error)) {
	c.now = now
	done = once(done)
	defer c.contain(group, func() { done(kerr.NotCoordinator) })
	g := c.groups[group]
	switch {
	case g == nil:
		done(kerr.GroupIDNotFound)
		return
	case !g.IsEmpty():
		done(kerr.NonEmptyGroup)
		return
	}
	g.drop(c)
	w := g.log()
	c.emit(w, Change{kind: kindDeleteGroup, Group: group})
	c.settle(w, func() { done(nil) }, func() { done(kerr.NotCoordinator) })
}

// expireOffsets forgets what nobody needs any more (KIP-211), and empty groups of which nothing is left.
func (c *Coordinator) expireOffsets() {
	c.timers.set(&c.expiry, c.now.Monotonic+c.o.OffsetsCheck, c.expireOffsets)
	for id, g := range c.groups {
		left, known := c.expireIn(id, g.log(), g.unneeded)
		if known && left == 0 && g.expendable(c) {
			if c.store.has(id) {
				c.emit(g.log(), Change{kind: kindDeleteGroup, Group: id})
			}
			g.drop(c)
		}
	}
}

// expireIn forgets the offsets of a group that have had their time, and tells how many are left; that is not known
// while the store does not show what the group will be. unneeded returns since when nobody needs an offset.
func (c *Coordinator) expireIn(id string, w *written, unneeded func(*Committed) (since int64, ok bool)) (left int, known bool) {
	defer c.contain(id, nil)
	if w.changed > c.applied || c.store.hasStaged(id) {
		return 0, false
	}
	kept := c.store.Offsets(id)
	left = len(kept)
	for i := range kept {
		o := &kept[i]
		since, ok := unneeded(o)
		if !ok || !o.expired(since, c.now.Earliest(), c.o.OffsetsRetention.Milliseconds()) {
			continue
		}
		left--
		c.metrics.Expired++
		c.emit(w, Change{kind: kindDeleteOffset, Group: id, Topic: o.Topic, Partition: o.Partition})
	}
	return left, true
}

// expired tells whether an offset that is not needed has had its time.
func (o *Committed) expired(since, now, retention int64) bool {
	if o.Expires >= 0 {
		return now >= o.Expires
	}
	return now-since >= retention
}

// unneeded: since the group lost its last member, since it was committed in a group that never had any, or since it
// was committed of a topic that the members do not read.
func (g *classic) unneeded(o *Committed) (since int64, ok bool) {
	switch {
	case g.state == empty && g.protocolType != "":
		return max(o.Committed, g.stateSince), true
	case g.state == empty, g.state == stable && g.subscribed != nil && !g.subscribed[o.Name]:
		return o.Committed, true
	}
	return 0, false
}

// unneeded: since nobody is in the group as far as that is known, or since it was committed of a topic that the
// members do not read.
func (g *consumerGroup) unneeded(o *Committed) (since int64, ok bool) {
	return max(o.Committed, g.emptied), !g.State().Subscribed(o.Name)
}
