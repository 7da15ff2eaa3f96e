package group

import (
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
)

// Commit is a request to commit offsets.
type Commit struct {
	Group      string
	MemberID   string
	InstanceID *string
	Generation int32 // Negative for clients that store offsets without being members.
	Version    int16 // The version of the OffsetCommit or TxnOffsetCommit request.
	Retention  int64 // In milliseconds; -1 uses the broker's setting.
	Offsets    []CommitOffset
	Client     Client

	transactionalID string // If set, the offsets are staged in this transaction.
}

// knowsNewCodes reports whether the sender understands GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH. Others get ILLEGAL_GENERATION.
func (c *Commit) knowsNewCodes() bool {
	return c.Version >= 9 || c.transactionalID != "" && c.Version >= 6
}

// CommitOffset is one offset of a Commit. Its partition must exist.
type CommitOffset struct {
	Topic       model.TopicID
	Name        string
	Partition   int32
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// Commit stores offsets. Once they are durable, done receives the error code of each, in order.
func (c *Coordinator) Commit(now Now, req *Commit, done func(codes []int16)) {
	c.now = now
	done = once(done)
	lost := func() { done(slices.Repeat([]int16{kerr.NotCoordinator.Code}, len(req.Offsets))) }
	defer c.contain(req.Group, lost)
	if codes, w := c.putOffsets(req); w == nil {
		done(codes)
	} else {
		c.whenGroupApplied(w, func() { done(codes) }, lost)
	}
}

// putOffsets emits the offsets and returns the code of each. w is nil if the sender is refused.
func (c *Coordinator) putOffsets(req *Commit) (codes []int16, w *written) {
	w, err := c.committer(req)
	c.noteOutsider(req, err)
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
	refused := c.admitOffsets(req)
	for i := range req.Offsets {
		o := &req.Offsets[i]
		if longer(o.Metadata, c.o.OffsetMetadataMax) {
			codes[i] = kerr.OffsetMetadataTooLarge.Code
			continue
		}
		if refused != nil && refused[i] {
			codes[i] = kerr.GroupMaxSizeReached.Code
			continue
		}
		c.metrics.Commits++
		offset := Offset{
			Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: strings.Clone(o.Metadata),
			Committed: c.now.Unix, Expires: expires,
		}
		c.emit(w, Change{
			kind: kind, Group: req.Group, Topic: o.Topic, TopicName: o.Name, Partition: o.Partition,
			Offset: offset, TransactionalID: req.transactionalID,
		})
	}
	if g := c.classic(req.Group); g != nil {
		c.forgetUnused(g)
	}
	return codes, w
}

// longer reports whether s has more than most characters, counted in UTF-16 code units as Java does.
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

// committer checks that the sender may commit, and returns the group's change tracker. A commit without a generation creates
// the group if necessary.
func (c *Coordinator) committer(req *Commit) (*written, error) {
	switch g := c.group(req.Group); {
	case g != nil:
		err := g.mayCommit(c, req)
		if code(err) == kerr.StaleMemberEpoch.Code && !req.knowsNewCodes() {
			err = kerr.IllegalGeneration
		}
		return g.log(), err
	case req.Generation >= 0 && req.knowsNewCodes():
		return nil, kerr.GroupIDNotFound
	case req.Generation >= 0:
		return nil, kerr.IllegalGeneration
	}
	if err := c.makeRoom(applicant{req.Group, req.Client}, usage{kept: offsetBytes * len(req.Offsets)}); err != nil {
		return nil, err
	}
	return c.newGroup(req.Group).log(), nil
}

// mayCommit refuses the whole request if the sender does not own one of the partitions.
func (g *consumerGroup) mayCommit(_ *Coordinator, req *Commit) error {
	check, err := g.State().CheckCommit(req.MemberID, req.InstanceID, req.Generation, req.transactionalID != "", req.Version)
	for i := 0; err == nil && i < len(req.Offsets); i++ {
		err = check.Partition(req.Offsets[i].Topic, req.Offsets[i].Partition)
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

// Place identifies the partition of a committed offset.
type Place struct {
	Topic     model.TopicID
	Name      string
	Partition int32
}

// DeleteOffsets deletes offsets of a group. done receives either an error for the whole request or a code for each offset.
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
	g := c.group(group)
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
	c.whenGroupApplied(w, func() { answer(nil) }, lost)
}

func (g *classic) reads() (func(string) bool, error) {
	if g.state != empty && g.protocolType != consumer.ProtocolType {
		return nil, kerr.NonEmptyGroup
	}
	return func(topic string) bool { return g.state != empty && (g.subscribed == nil || g.subscribed[topic]) }, nil
}

// DeleteGroup deletes an empty group and its offsets. done receives the result.
func (c *Coordinator) DeleteGroup(now Now, group string, done func(err error)) {
	c.now = now
	done = once(done)
	defer c.contain(group, func() { done(kerr.NotCoordinator) })
	g := c.group(group)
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
	c.whenGroupApplied(w, func() { done(nil) }, func() { done(kerr.NotCoordinator) })
}

// unneeded counts retention from when the group lost its last member. It counts from the commit if the group never had members,
// or if they do not subscribe to the topic.
func (g *classic) unneeded(o *Committed) (since int64, ok bool) {
	switch {
	case g.state == empty && g.protocolType != "":
		return max(o.Committed, g.stateSince), true
	case g.state == empty, g.state == stable && g.subscribed != nil && !g.subscribed[o.Name]:
		return o.Committed, true
	}
	return 0, false
}

// unneeded applies to topics that no member subscribes to. It counts retention from the commit or, if that is known and later,
// from when the group became empty.
func (g *consumerGroup) unneeded(o *Committed) (since int64, ok bool) {
	return max(o.Committed, g.emptied), !g.State().Subscribed(o.Name)
}
