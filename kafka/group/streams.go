package group

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/streams"
)

// streamsGroup adapts a streams group (KIP-1071) to the coordinator. Its rules are in package streams.
type streamsGroup struct {
	*streams.Group
	managed
	topologyBytes int // as counted in Coordinator.metadataBytes
}

func streamsKind() kind {
	return kind{
		name: TypeStreams, change: kindStreams, states: streams.Phases(),
		parse:    parserOf(streams.ParseChange),
		newState: func() durable { return durableOf[streams.Change, *streams.State]{&streams.State{}} },
		end:      streams.DeleteGroup{},
		empty:    func(epoch int32) []step { return stepsOf(streams.EmptyState(epoch).Changes()) },
		load:     (*Coordinator).loadStreams,
	}
}

func (c *Coordinator) newStreams(id string, state *streams.State) *streamsGroup {
	g := &streamsGroup{managed: newManaged(id, kindStreams)}
	admit := func(r *streams.Request, size, topology int) error {
		growth := usage{kept: max(topology, 0), live: memberGrowth(g.sizes[r.MemberID], size)}
		return c.admit(applicant{id, Client{ID: r.ClientID, Host: r.ClientHost}}, r.Joins(), growth)
	}
	g.Group = streams.New(id, streams.Options{Config: c.o.StreamsConfig(id), Topics: c.o.Topics, Admit: admit}, state, c.rulesTime())
	g.target = state.TargetEpoch()
	return g
}

func (c *Coordinator) loadStreams(id string, steps []step) {
	state := &streams.State{}
	replay(state, steps)
	g := c.newStreams(id, state)
	c.groups[id] = g
	g.measure(c, state.MemberIDs())
	g.arm(c)
}

// measure updates the sizes that the topology and the given members count against the coordinator's limits.
func (g *streamsGroup) measure(c *Coordinator, members []string) {
	c.metadataBytes += g.TopologyBytes() - g.topologyBytes
	g.topologyBytes = g.TopologyBytes()
	for _, member := range members {
		if size, ok := g.MemberBytes(member); ok {
			g.setSize(c, member, size)
		} else {
			g.unmeasure(c, member)
		}
	}
}

func (g *streamsGroup) arm(c *Coordinator) {
	at, ok := g.Deadline()
	g.wakeAt(c, at, ok, func() {
		o := g.Expire(c.rulesTime())
		c.metrics.MembersExpired += int64(len(o.Removed))
		g.conclude(c, o)
	})
}

// conclude records the outcome of an operation. heard is the member that sent the request, if any.
func (g *streamsGroup) conclude(c *Coordinator, o streams.Outcome, heard ...string) {
	g.measure(c, append(o.Removed, heard...))
	g.record(c, stepsOf(o.Changes), g.State().TargetEpoch())
	g.arm(c)
}

// StreamsHeartbeat answers a StreamsGroupHeartbeat request once its changes are durable. If internal topics must be created
// first, it calls create instead of reply; see streams.TopicsMissing.
func (c *Coordinator) StreamsHeartbeat(now Now, r *streams.Request, reply Reply, create func([]kmsg.TopicInfo)) {
	c.now = now
	reply = once(reply)
	refuse := func(err error) { reply(StreamsRefusal(err)) }
	defer c.contain(r.Group, func() { refuse(notCoordinator()) })
	old, g := c.group(r.Group), groupAs[*streamsGroup](c, r.Group)
	if g == nil {
		switch {
		case !r.Joins():
			refuse(c.notFound(r.Group, TypeStreams))
			return
		case old != nil && !old.yields():
			refuse(c.occupied(r.Group, TypeStreams))
			return
		}
		g = c.newStreams(r.Group, &streams.State{})
	}
	resp, o, err := g.Heartbeat(c.rulesTime(), r)
	if missing := (*streams.TopicsMissing)(nil); errors.As(err, &missing) {
		create(missing.Topics)
		return
	} else if err != nil {
		refuse(err)
		return
	}
	if old != g {
		if classic, ok := old.(*classic); ok {
			c.dissolve(classic)
		} else if old != nil {
			c.vacate(old)
		}
		c.groups[g.group] = g
	}
	g.conclude(c, o, resp.MemberID)
	c.whenGroupApplied(&g.written, func() { reply(resp) }, func() { refuse(notCoordinator()) })
}

// StreamsRefusal returns the response for an error of package streams.
func StreamsRefusal(err error) *kmsg.StreamsGroupHeartbeatResponse {
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.ErrorCode, resp.ErrorMessage = errorFields(err)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp
}

// StreamsDescribe fills in a group of a StreamsGroupDescribe response.
func (c *Coordinator) StreamsDescribe(id string) (out kmsg.StreamsGroupDescribeResponseGroup) {
	out = kmsg.NewStreamsGroupDescribeResponseGroup()
	out.Group = id
	defer c.contain(id, func() { out.ErrorCode = kerr.NotCoordinator.Code })
	switch g := groupAs[*streamsGroup](c, id); {
	case g != nil:
		return g.Describe()
	case id == "":
		out.ErrorCode = kerr.InvalidGroupID.Code
	default:
		out.ErrorCode, out.ErrorMessage = errorFields(c.notFound(id, TypeStreams))
	}
	return out
}

// StreamsObstacle returns why a streams group is NotReady. For any other group it is zero.
func (c *Coordinator) StreamsObstacle(id string) streams.Obstacle {
	defer c.contain(id, nil)
	if g := groupAs[*streamsGroup](c, id); g != nil {
		return g.Obstacle()
	}
	return streams.Obstacle{}
}

func (g *streamsGroup) summary() Summary {
	return Summary{g.group, TypeStreams, g.Phase(), g.MemberCount()}
}

func (g *streamsGroup) protocolName() string { return TypeStreams }

func (g *streamsGroup) memberViews() (list []Member) {
	for _, m := range g.Describe().Members {
		out := Member{ID: m.MemberID, InstanceID: text(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost, Process: m.ProcessID,
			Active: taskViews(m.Assignment.ActiveTasks), Standby: taskViews(m.Assignment.StandbyTasks)}
		for _, in := range g.InputsOf(m.Assignment.ActiveTasks) {
			out.Assigned = append(out.Assigned, Assigned(in))
		}
		list = append(list, out)
	}
	return list
}

// Tasks lists a streams member's tasks in one subtopology.
type Tasks struct {
	Subtopology string
	Partitions  []int32
}

func taskViews(tasks []kmsg.TaskIDs) (list []Tasks) {
	for _, t := range tasks {
		list = append(list, Tasks{t.SubtopologyID, t.Partitions})
	}
	return list
}

func (g *streamsGroup) usage() (members, bytes int) {
	members, bytes = g.managed.usage()
	return members, bytes + g.topologyBytes
}

func (g *streamsGroup) drop(c *Coordinator) {
	c.metadataBytes -= g.topologyBytes
	g.managed.drop(c)
}

func (g *streamsGroup) topicsChanged(*Coordinator) { g.TopicsChanged() }

func (g *streamsGroup) configsChanged(c *Coordinator) { g.SetConfig(c.o.StreamsConfig(g.group)) }

// mayCommit refuses the whole request if the sender does not own one of the partitions.
func (g *streamsGroup) mayCommit(_ *Coordinator, req *Commit) error {
	by := streams.Committer{MemberID: req.MemberID, Epoch: req.Generation, Transactional: req.transactionalID != "", Version: req.Version}
	for _, o := range req.Offsets {
		if err := g.State().CheckCommit(by, o.Name, o.Partition); err != nil {
			return err
		}
	}
	return nil
}

func (g *streamsGroup) reads() (func(string) bool, error) { return g.State().Subscribed, nil }

func (g *streamsGroup) unneeded(o *Committed) (since int64, ok bool) {
	return max(o.Committed, g.emptied), !g.State().Subscribed(o.Name)
}
