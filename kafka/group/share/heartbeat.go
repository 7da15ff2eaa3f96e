package share

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
	"millrace/kafka/group/reconcile"
)

// Member epochs with a special meaning.
const (
	epochJoin  = 0
	epochLeave = -1
)

// Limits on a member. A request that exceeds one gets INVALID_REQUEST.
const (
	idBytesMax    = 4096
	topicNamesMax = 20_000
)

func refuse(code *kerr.Error, format string, args ...any) error {
	return &consumer.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// CheckHeartbeat validates a ShareGroupHeartbeat independently of any group.
func CheckHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	blank := func(s string) bool { return strings.TrimSpace(s) == "" }
	switch {
	case blank(req.MemberID):
		return refuse(kerr.InvalidRequest, "MemberId can't be empty.")
	case blank(req.GroupID):
		return refuse(kerr.InvalidRequest, "GroupId can't be empty.")
	case req.RackID != nil && blank(*req.RackID):
		return refuse(kerr.InvalidRequest, "RackId can't be empty.")
	case req.MemberEpoch == epochJoin && len(req.SubscribedTopicNames) == 0:
		return refuse(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < epochLeave:
		return refuse(kerr.InvalidRequest, "MemberEpoch is invalid.")
	case len(req.MemberID) > idBytesMax || req.RackID != nil && len(*req.RackID) > idBytesMax:
		return refuse(kerr.InvalidRequest, "A member or rack id is longer than %d bytes.", idBytesMax)
	case len(req.SubscribedTopicNames) > topicNamesMax:
		return refuse(kerr.InvalidRequest, "SubscribedTopicNames has %d names, %d are allowed.",
			len(req.SubscribedTopicNames), topicNamesMax)
	}
	return nil
}

// Heartbeat answers a ShareGroupHeartbeat that CheckHeartbeat has passed. After an error nothing has changed.
func (g *Group) Heartbeat(
	now time.Time, client consumer.Client, req *kmsg.ShareGroupHeartbeatRequest,
) (*kmsg.ShareGroupHeartbeatResponse, Outcome, error) {
	if err := g.checkMember(req); err != nil {
		return nil, Outcome{}, err
	}
	id, resp := strings.Clone(req.MemberID), kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.MemberID = &id
	if req.MemberEpoch == epochLeave {
		resp.MemberEpoch = epochLeave
		return resp, g.remove(id), nil
	}
	changed, returned := g.subscribe(id, client, req), g.returned(id)
	g.rebalance(changed || returned)
	m := g.state.members[id]
	if m.Epoch != g.state.epoch {
		// Store the epoch that the member sent as its previous one, so that it can miss any number of responses.
		g.emit(MemberEpoch{id, g.state.epoch, req.MemberEpoch})
	}
	g.timers.Start(id, reconcile.Session, now.Add(g.Config.SessionTimeout))
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = m.Epoch, int32(g.Config.HeartbeatInterval.Milliseconds())
	if req.MemberEpoch != m.Epoch || req.SubscribedTopicNames != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, topic := range consumer.SortedIDs(m.Assigned) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: topic, Partitions: m.Assigned[topic]})
		}
	}
	return resp, g.finish(), nil
}

func (g *Group) checkMember(req *kmsg.ShareGroupHeartbeatRequest) error {
	switch m, epoch := g.state.members[req.MemberID], req.MemberEpoch; {
	case m == nil && epoch != epochJoin:
		return refuse(kerr.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case m == nil && len(g.state.members) >= g.Config.MembersMax:
		return refuse(kerr.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.", g.Config.MembersMax)
	case m != nil && epoch > epochJoin && epoch != m.Epoch && epoch != m.PreviousEpoch:
		return refuse(kerr.FencedMemberEpoch,
			"The share group member has epoch %d, and the coordinator knows %d. The member must rejoin.", epoch, m.Epoch)
	}
	return nil
}

// subscribe stores the member's subscription from the request, and reports whether a new assignment is needed.
func (g *Group) subscribe(id string, client consumer.Client, req *kmsg.ShareGroupHeartbeatRequest) bool {
	var old Subscription
	if m := g.state.members[id]; m != nil {
		old = m.Subscription
	}
	now := Subscription{MemberID: id, RackID: old.RackID, ClientID: strings.Clone(client.ID), ClientHost: client.Host, Topics: old.Topics}
	if req.RackID != nil {
		now.RackID = strings.Clone(*req.RackID)
	}
	if req.SubscribedTopicNames != nil {
		now.Topics = consumer.SortedNames(req.SubscribedTopicNames)
	}
	changed := old.MemberID == "" || !slices.Equal(old.Topics, now.Topics)
	if changed || old.RackID != now.RackID || old.ClientID != now.ClientID || old.ClientHost != now.ClientHost {
		g.emit(PutMember{now})
	}
	return changed
}
