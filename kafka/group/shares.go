package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/share"
)

// shareGroup adapts a share group (KIP-932) to the coordinator. Its membership rules are in package share.
type shareGroup struct {
	*share.Group
	managed
	entries map[model.TopicID]map[int32]bool // Partitions that have a SharePartition, including unapplied ones.
}

// shareEntryBytes is the size charged to Coordinator.metadataBytes for each SharePartition. Entries must be counted because one
// small heartbeat can create very many.
const shareEntryBytes = 128

func shareKind() kind {
	return kind{
		name: TypeShare, change: kindShare, states: []string{share.PhaseEmpty, share.PhaseStable},
		parse:    parserOf(share.ParseChange),
		newState: func() durable { return durableOf[share.Change, *share.State]{&share.State{}} },
		end:      share.DeleteGroup{},
		empty:    emptyShare,
		load:     (*Coordinator).loadShare,
	}
}

func emptyShare(epoch int32) []step { return []step{share.GroupEpoch{Epoch: epoch}} }

func (c *Coordinator) share(id string) *shareGroup { return groupAs[*shareGroup](c, id) }

func (c *Coordinator) loadShare(id string, steps []step) {
	g := c.addShare(id, steps)
	for _, e := range c.store.SharePartitions(id) {
		g.noteEntry(c, e.Topic, e.Partition)
	}
	g.followGrowth(c)
}

// addShare adds a share group to the coordinator, without loading its entries.
func (c *Coordinator) addShare(id string, steps []step) *shareGroup {
	state := &share.State{}
	replay(state, steps)
	g := &shareGroup{Group: share.New(id, c.o.ShareConfig(id), c.o.Topics, state, c.rulesTime()), managed: newManaged(id, kindShare),
		entries: map[model.TopicID]map[int32]bool{}}
	c.groups[id], g.target = g, state.Epoch()
	for _, member := range state.MemberIDs() {
		g.measure(c, member)
	}
	g.arm(c)
	return g
}

// createShare creates an empty share group. It emits a separate change, so that a SharePartition is never stored without its
// group, however the changes are split into commands. Any entries still in the store belong to a group whose deletion is in
// flight.
func (c *Coordinator) createShare(id string) *shareGroup {
	g := c.addShare(id, emptyShare(1))
	g.record(c, emptyShare(1), 1)
	return g
}

func shareMemberBytes(id, rack string, client Client, topics []string) int {
	size := len(id) + len(rack) + len(client.ID) + len(client.Host)
	for _, name := range topics {
		size += len(name) + shareEntryBytes // Allow for its assignment in the topic.
	}
	return size
}

func (g *shareGroup) measure(c *Coordinator, member string) {
	if m := g.State().Member(member); m != nil {
		g.setSize(c, member, shareMemberBytes(member, m.RackID, Client{ID: m.ClientID, Host: m.ClientHost}, m.Topics))
	}
}

func (g *shareGroup) arm(c *Coordinator) {
	at, ok := g.Deadline()
	g.wakeAt(c, at, ok, func() {
		o := g.Expire(c.rulesTime())
		c.metrics.MembersExpired += int64(len(o.Removed))
		g.conclude(c, o, fromFirstRecord)
	})
}

// conclude records the outcome of an operation. Partitions get their entries before they are assigned to a member. latest
// returns a partition's end offset at the time the group subscribed to it, or -1.
func (g *shareGroup) conclude(c *Coordinator, o share.Outcome, latest startFunc) {
	for _, t := range o.Assigned {
		switch {
		case g.entries[t.ID] != nil:
			g.completeTopic(c, t, fromFirstRecord)
		case g.Config.FromLatest:
			g.completeTopic(c, t, latest)
		default:
			g.completeTopic(c, t, fromResetConfig)
		}
	}
	for _, member := range o.Removed {
		g.unmeasure(c, member)
	}
	g.record(c, stepsOf(o.Changes), g.State().Epoch())
	g.arm(c)
}

// ShareHeartbeat answers a ShareGroupHeartbeat request once its changes are durable. ends holds the known high watermarks of
// the topics that may be new to the group.
func (c *Coordinator) ShareHeartbeat(
	now Now, req *kmsg.ShareGroupHeartbeatRequest, client Client, ends map[model.ShardID]int64, reply Reply,
) {
	c.now = now
	reply = once(reply)
	refuse := func(err error) {
		r := kmsg.NewPtrShareGroupHeartbeatResponse()
		r.ErrorCode, r.ErrorMessage = errorFields(err)
		reply(r)
	}
	defer c.contain(req.GroupID, func() { refuse(notCoordinator()) })
	g, err := c.shareFor(req, client)
	if err != nil {
		refuse(err)
		return
	}
	var subscribed map[string]bool
	if req.SubscribedTopicNames != nil {
		subscribed = g.State().Subscribed()
	}
	resp, o, err := g.Heartbeat(c.rulesTime(), consumer.Client(client), req)
	if err != nil {
		refuse(err)
		return
	}
	if len(o.Changes) > 0 {
		g.measure(c, *resp.MemberID)
	}
	g.conclude(c, o, func(t consumer.Topic, p int32) int64 {
		if subscribed == nil || subscribed[t.Name] {
			return 0 // The topic was created after the subscription.
		}
		if end, known := ends[model.ShardID{Topic: t.ID, Partition: p}]; known {
			return end
		}
		return -1
	})
	c.whenGroupApplied(&g.written, func() { reply(resp) }, func() { refuse(notCoordinator()) })
}

// ShareConnected records the connection on which a member's last heartbeat arrived.
func (c *Coordinator) ShareConnected(id, member string, connection uint64) {
	defer c.contain(id, nil)
	if g := c.share(id); g != nil {
		g.Connected(member, connection)
	}
}

// ShareDisconnected reassigns the partitions of the members whose last heartbeat arrived on a connection that has closed.
func (c *Coordinator) ShareDisconnected(now Now, id string, connection uint64) {
	c.now = now
	defer c.contain(id, nil)
	if g := c.share(id); g != nil {
		g.conclude(c, g.Disconnected(connection), fromFirstRecord)
	}
}

// shareFor returns the group that a heartbeat is for. A joining member creates it unless the ID is in use, even if only for
// offsets.
func (c *Coordinator) shareFor(req *kmsg.ShareGroupHeartbeatRequest, client Client) (*shareGroup, error) {
	if err := share.CheckHeartbeat(req); err != nil {
		return nil, err
	}
	g, joins := c.share(req.GroupID), req.MemberEpoch == 0
	switch {
	case g == nil && !joins:
		return nil, c.notFound(req.GroupID, TypeShare)
	case g == nil && c.group(req.GroupID) != nil:
		return nil, c.occupied(req.GroupID, TypeShare)
	}
	member, partitions := c.shareGrowth(g, req, client)
	if err := c.admitShare(applicant{req.GroupID, client}, joins, member, partitions); err != nil || g != nil {
		return g, err
	}
	return c.createShare(req.GroupID), nil
}

// admitShare is admit for a share group that grows by a member's bytes and by share-partitions.
func (c *Coordinator) admitShare(a applicant, joins bool, member, partitions int) error {
	growth := usage{kept: partitions * shareEntryBytes, live: member}
	if err := c.admit(a, joins, growth); err != nil || partitions <= 0 {
		return err
	}
	growth.kept += partitions * deliveryBytes(a.group) // This counts against the budget, but is no metadata of the coordinator.
	return c.makeRoom(a, growth)
}

// shareGrowth returns the bytes and share-partitions that a heartbeat's subscription adds to g, which may be nil.
func (c *Coordinator) shareGrowth(g *shareGroup, req *kmsg.ShareGroupHeartbeatRequest, client Client) (member, partitions int) {
	if req.SubscribedTopicNames == nil || req.MemberEpoch < 0 {
		return 0, 0
	}
	if g == nil {
		g = &shareGroup{}
	}
	member = memberGrowth(g.sizes[req.MemberID], shareMemberBytes(req.MemberID, text(req.RackID), client, req.SubscribedTopicNames))
	for _, name := range req.SubscribedTopicNames {
		if t, ok := c.o.Topics.Topic(name); ok {
			partitions += int(t.Partitions) - len(g.entries[t.ID])
		}
	}
	return member, partitions
}

// ShareDescribe fills in a group of a ShareGroupDescribe response.
func (c *Coordinator) ShareDescribe(id string) (out kmsg.ShareGroupDescribeResponseGroup) {
	out = kmsg.NewShareGroupDescribeResponseGroup()
	out.GroupID = id
	defer c.contain(id, func() { out.ErrorCode = kerr.NotCoordinator.Code })
	switch g := c.share(id); {
	case g != nil:
		return g.Describe()
	case id == "":
		out.ErrorCode = kerr.InvalidGroupID.Code
	default:
		out.ErrorCode, out.ErrorMessage = errorFields(c.notFound(id, TypeShare))
	}
	return out
}

func (g *shareGroup) summary() Summary {
	return Summary{g.group, TypeShare, g.Phase(), g.MemberCount()}
}

func (g *shareGroup) protocolName() string { return share.ProtocolType }

func (g *shareGroup) memberViews() (list []Member) {
	for _, m := range g.Describe().Members {
		out := Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost}
		for _, t := range m.Assignment.TopicPartitions {
			out.Assigned = append(out.Assigned, Assigned{t.Topic, t.Partitions})
		}
		list = append(list, out)
	}
	return list
}

func (g *shareGroup) usage() (members, bytes int) {
	members, bytes = g.managed.usage()
	for _, partitions := range g.entries {
		bytes += shareEntryBytes * len(partitions)
	}
	return members, bytes
}

func (g *shareGroup) yields() bool { return false }

// expendable is false for a group that has entries: without them, its unread records would be skipped.
func (g *shareGroup) expendable(c *Coordinator) bool {
	return len(g.entries) == 0 && g.idle(c)
}

func (g *shareGroup) drop(c *Coordinator) {
	for topic := range g.entries {
		g.forgetEntries(c, topic)
	}
	g.managed.drop(c)
}

func (g *shareGroup) topicsChanged(c *Coordinator) {
	g.TopicsChanged()
	for topic := range g.entries {
		if _, exists := c.o.Topics.TopicByID(topic); !exists {
			g.forgetEntries(c, topic)
		}
	}
	g.followGrowth(c)
}

func (g *shareGroup) configsChanged(c *Coordinator) { g.Config = c.o.ShareConfig(g.group) }

// A share group has no committed offsets.
func (g *shareGroup) mayCommit(*Coordinator, *Commit) error { return kerr.GroupIDNotFound }
func (g *shareGroup) reads() (func(string) bool, error)     { return nil, kerr.GroupIDNotFound }
func (g *shareGroup) unneeded(o *Committed) (int64, bool)   { return o.Committed, true }
