package streams

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/reconcile"
)

// TopicsMissing is the error for a valid heartbeat whose internal topics do not exist yet. The caller should try to create them
// and then repeat the heartbeat with Request.Attempted set, so that the member need not wait for its next one.
type TopicsMissing struct{ Topics []kmsg.TopicInfo }

// Error implements error.
func (e *TopicsMissing) Error() string {
	return "internal topics are missing: " + summarize(namesOf(e.Topics))
}

// Heartbeat answers a StreamsGroupHeartbeat. A joining heartbeat creates the group; if the group does not exist, the caller
// answers other heartbeats with GROUP_ID_NOT_FOUND. An error leaves the group unchanged.
func (g *Group) Heartbeat(now time.Time, r *Request) (*kmsg.StreamsGroupHeartbeatResponse, Outcome, error) {
	m, replaced, err := g.memberFor(r)
	if err != nil {
		return nil, Outcome{}, err
	}
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch, resp.Status = m.MemberID, r.MemberEpoch, []status{}
	if r.MemberEpoch < 0 {
		g.leave(m, r)
		return resp, g.finish(), nil
	}
	owned := m.promoted(r.owned)
	if err := m.CheckEpoch(r.MemberEpoch, owned); err != nil {
		return nil, Outcome{}, refuse(kerr.FencedMemberEpoch,
			"The streams group %v. The member must abandon all its tasks and rejoin.", err)
	}
	topology, l, err := g.layoutFor(r)
	if err != nil {
		return nil, Outcome{}, err
	}
	said, offsets := r.updated(m.Metadata), r.updatedOffsets(g.offsets[m.MemberID], topology)
	if err := cmp.Or(checkTasks(r, m, topology, l), g.admit(r, memberBytes(said, offsets))); err != nil {
		return nil, Outcome{}, err
	}
	if len(l.missing) > 0 && !r.Attempted {
		return nil, Outcome{}, &TopicsMissing{l.missing}
	}

	if g.IsEmpty() {
		g.begin(r, now)
	}
	g.derived, g.failure = l, r.Failure
	rebalance := g.put(m, replaced, said)
	g.offsets[m.MemberID] = offsets
	g.noteShutdown(r)
	if hash := l.hash(&g.opts.Config); rebalance || hash != g.state.epoch.LayoutHash {
		g.emit(GroupEpoch{g.state.Epoch() + 1, hash})
	}
	g.updateTarget(now)
	g.reconcile(g.state.members[m.MemberID], r.MemberEpoch, owned, now)
	g.timers.Start(m.MemberID, reconcile.Session, now.Add(g.opts.Config.SessionTimeout))
	g.fill(resp, r, m.Assigned, now)
	return resp, g.finish(), nil
}

// memberFor finds or creates the member that sent a heartbeat, without emitting changes. replaced is the static member that it
// takes over from, or nil.
func (g *Group) memberFor(r *Request) (m, replaced *Member, err error) {
	m = g.state.members[r.MemberID]
	var holder *Member
	if r.InstanceID != nil {
		holder = g.state.members[g.state.statics[*r.InstanceID]]
	}
	switch {
	case !r.Joins() && r.InstanceID != nil && holder == nil:
		return nil, nil, refuse(kerr.UnknownMemberID, "Instance id %s is unknown.", *r.InstanceID)
	case !r.Joins() && holder != nil && holder != m:
		return nil, nil, refuse(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.",
			r.MemberID, holder.InstanceID, holder.MemberID)
	case !r.Joins() && m == nil:
		return nil, nil, refuse(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.id)
	case r.Joins() && holder != nil && holder.isAway() && (m == nil || m == holder):
		successor := *holder
		successor.MemberID, successor.Epoch, successor.PreviousEpoch = strings.Clone(r.MemberID), 0, 0
		return &successor, holder, nil
	case holder != nil && holder != m:
		return nil, nil, refuse(kerr.UnreleasedInstanceID, "Instance id %s is owned by member %s.", holder.InstanceID, holder.MemberID)
	case m != nil:
		return m, nil, nil
	case len(g.state.members) >= g.opts.Config.MembersMax:
		return nil, nil, refuse(kerr.GroupMaxSizeReached,
			"The streams group has reached its maximum capacity of %d members.", g.opts.Config.MembersMax)
	}
	return &Member{Metadata: Metadata{MemberID: strings.Clone(r.MemberID)}}, nil, nil
}

// leave removes a member. A static member that leaves with epoch -2 keeps its membership and assignment until its session
// expires. Only the tasks that it was revoking are released at once.
func (g *Group) leave(m *Member, r *Request) {
	g.noteShutdown(r)
	if r.MemberEpoch == reconcile.EpochLeave {
		g.remove(m.MemberID)
		return
	}
	away := m.Progress
	away.Epoch, away.Pending = reconcile.EpochLeaveStatic, owned{}
	g.emit(CurrentAssignment{m.MemberID, away})
	g.timers.Stop(m.MemberID, reconcile.Revoke)
	g.endShutdown()
}

func (g *Group) noteShutdown(r *Request) {
	if r.ShutdownApplication && g.state.shutdown == "" {
		g.emit(Shutdown{strings.Clone(r.MemberID)})
	}
}

// layoutFor returns the topology that the group has after the request, and its layout.
func (g *Group) layoutFor(r *Request) (*Topology, *layout, error) {
	if r.topology != nil && !bytes.Equal(r.encoded, g.encoded) {
		if !g.IsEmpty() {
			return nil, nil, refuse(kerr.InvalidRequest,
				"The topology differs from that of group %s. Stop all its members before you change it.", g.id)
		}
		return r.topology, r.topology.layout(g.opts.Topics), nil
	}
	if r.Attempted { // The notification about the new topics may arrive after this request.
		g.TopicsChanged()
	}
	return g.state.topology, g.layout(), nil
}

// checkTasks refuses a member that reports a nonexistent task, unless the task was assigned to it while it existed.
func checkTasks(r *Request, m *Member, t *Topology, l *layout) error {
	for _, tasks := range slices.Concat(r.ActiveTasks, r.StandbyTasks, r.WarmupTasks) {
		id := tasks.SubtopologyID
		if t.subtopology(id) == nil {
			return refuse(kerr.InvalidRequest, "Subtopology %.100s does not exist in the topology.", id)
		}
		for _, p := range tasks.Partitions {
			_, active := m.Since(Key{id, Active}, p)
			_, standby := m.Since(Key{id, Standby}, p)
			if !active && !standby && (p < 0 || l.obstacle == nil && p >= l.tasks[id]) {
				return refuse(kerr.InvalidRequest, "Task %d of subtopology %s does not exist: it has %d tasks.", p, id, l.tasks[id])
			}
		}
	}
	return nil
}

// admit checks that the coordinator's limits allow a member of that size, and its topology.
func (g *Group) admit(r *Request, size int) error {
	growth := 0
	if r.topology != nil {
		growth = len(r.encoded) - len(g.encoded)
	}
	return g.opts.Admit(r, size, growth)
}

// begin gives an empty group, which may not exist yet, the topology of its first member.
func (g *Group) begin(r *Request, now time.Time) {
	if !g.state.Exists() {
		g.emit(GroupEpoch{Epoch: firstEpoch})
		g.emit(TargetEpoch{Epoch: firstEpoch})
	}
	if !bytes.Equal(r.encoded, g.encoded) {
		g.emit(PutTopology{r.topology})
		g.encoded, g.endpoints = r.encoded, nil
	}
	g.delayedUntil = now.Add(g.opts.Config.InitialDelay)
}

// put stores a member's metadata, and reports whether a new target assignment is needed.
func (g *Group) put(m, replaced *Member, said Metadata) (rebalance bool) {
	id := m.MemberID
	isNew := g.state.members[id] == nil && replaced == nil
	switch {
	case replaced != nil:
		target := g.state.target[replaced.MemberID]
		g.forget(replaced.MemberID)
		g.emit(PutMember{said})
		g.emit(TargetAssignment{id, target})
		g.emit(CurrentAssignment{id, m.Progress})
	case isNew || !bytes.Equal(PutMember{said}.Append(nil), PutMember{m.Metadata}.Append(nil)):
		g.emit(PutMember{said})
	}
	keys := g.opts.Config.RackTags
	return isNew || said.ProcessID != m.ProcessID || !slices.Equal(said.rack(keys), m.rack(keys))
}

// fill completes a response. before is the member's assignment when the request arrived.
func (g *Group) fill(resp *kmsg.StreamsGroupHeartbeatResponse, r *Request, before owned, now time.Time) {
	m, interval := g.state.members[r.MemberID], g.opts.Config.HeartbeatInterval
	switch obstacle := g.obstacle(); {
	case obstacle != nil:
		resp.Status = append(resp.Status, *obstacle)
	case now.Before(g.delayedUntil):
		resp.Status = append(resp.Status, *newStatus(statusDelayed, "Assignment delayed due to the configured initial rebalance delay."))
		fallthrough
	case !m.Reconciled(g.state.Epoch()):
		interval = min(interval, waitingInterval)
	}
	if by := g.state.shutdown; by != "" {
		resp.Status = append(resp.Status, *newStatus(statusShutdown,
			"Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", by))
	}
	if missing := m.lacks(g.opts.Config.RackTags); len(missing) > 0 && r.Version >= 1 { // Version 0 has no such status.
		resp.Status = append(resp.Status, *newStatus(statusMissingTags,
			"Standbys are placed by the client tags %s, which this instance lacks: set client.tag.KEY for each.", summarize(missing)))
	}
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = m.Epoch, int32(interval.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(g.opts.Config.TaskOffsetInterval.Milliseconds())
	resp.AcceptableRecoveryLag = g.opts.Config.AcceptableRecoveryLag
	resp.AcceptableRecoveryLagLegacy = int32(min(resp.AcceptableRecoveryLag, math.MaxInt32))
	// A member that reports other tasks than it is assigned may have missed a reply.
	if r.Joins() || !before.Same(m.Assigned) || r.owned != nil && !equalAssignments(r.owned, m.Assigned.Lists()) {
		tasks := m.Assigned.Lists()
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = taskIDs(tasks, Active), taskIDs(tasks, Standby), []kmsg.TaskIDs{}
	}
	endpoints := g.currentEndpoints()
	resp.EndpointInformationEpoch = endpoints.epoch
	if r.EndpointInformationEpoch != endpoints.epoch {
		resp.PartitionsByUserEndpoint = endpoints.list
	}
}
