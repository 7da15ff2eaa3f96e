package consumer

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/group/reconcile"
)

// ClassicGroup describes a classic group of consumers. It is the input of an upgrade and the output of a downgrade.
type ClassicGroup struct {
	Generation int32
	// Protocol is the chosen protocol, or empty if the classic group never chose one.
	Protocol string
	Leader   string // Set only by a downgrade.
	// Rebalance is set if the members must rejoin at once. Otherwise the classic group is stable.
	Rebalance bool
	Members   []ClassicGroupMember // Sorted by member ID.
}

// ClassicGroupMember is a member of the classic protocol with its assignment.
type ClassicGroupMember struct {
	MemberID         string
	InstanceID       string // Empty unless the member is static.
	ClientID         string
	ClientHost       string
	SessionTimeout   time.Duration
	RebalanceTimeout time.Duration
	Protocols        []Protocol
	Assignment       []byte
}

// CanUpgrade reports whether a classic group with that many members may be upgraded. The caller must also check that its
// protocol type is ProtocolType.
func (c Config) CanUpgrade(members int) bool {
	return c.Policy.UpgradeEnabled() && members <= c.MembersMax
}

// FromClassic upgrades a classic group. The members keep their assignments, and the generation becomes the group epoch. The
// changes are returned by the first operation on the Group, which is the heartbeat that triggered the upgrade. If that
// heartbeat is refused, the caller discards the Group and keeps the classic one. Otherwise it deletes the classic group
// together with these changes, and fails its pending joins and syncs with REBALANCE_IN_PROGRESS.
//
// It returns GROUP_ID_NOT_FOUND if a member's metadata or assignment cannot be parsed, or if the member needs user data in its
// assignment, which only a classic leader can compute.
func FromClassic(id string, opts Options, c ClassicGroup, now time.Time) (*Group, error) {
	g := New(id, opts, nil, now)
	epoch := max(c.Generation, 0)
	taken := map[model.TopicID]map[int32]bool{}
	g.emit(GroupEpoch{Epoch: epoch})
	for i := range c.Members {
		m := &c.Members[i]
		e, err := parseMetadata(m.metadata(c.Protocol))
		if err != nil {
			return nil, refuse(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group: %v.", id, err)
		}
		partitions, userData, err := parseAssignment(m.Assignment, opts.Topics)
		if err != nil {
			return nil, refuse(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group: %v.", id, err)
		}
		// Kafka Streams is known by its protocol, since its members have no assignments until their first rebalance ends.
		if needsUserData(c.Protocol, e, userData) || m.offers(streamsProtocol) {
			return nil, refuse(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group: its members use Kafka Streams or a "+
				"custom assignor, whose user data would be lost. Use another group id, or first move them to a built-in assignor.", id)
		}
		g.emit(PutMember{Subscription{
			MemberID: m.MemberID, InstanceID: m.InstanceID, RackID: e.rack, ClientID: m.ClientID, ClientHost: m.ClientHost,
			RebalanceTimeout: m.RebalanceTimeout, Topics: e.topics,
			Classic: &ClassicMember{SessionTimeout: m.SessionTimeout, Protocols: m.Protocols},
		}})
		// A leader may have given a partition to two members. The first keeps it.
		owned := Owned{}
		for topic, list := range partitions {
			for _, p := range list {
				if taken[topic] == nil {
					taken[topic] = map[int32]bool{}
				}
				if !taken[topic][p] {
					taken[topic][p] = true
					owned.Put(topic, p, epoch)
				}
			}
		}
		g.emit(TargetAssignment{MemberID: m.MemberID, Partitions: owned.Lists()})
		progress := Progress{Epoch: epoch, PreviousEpoch: epoch, Assigned: owned, Pending: Owned{}}
		g.emit(CurrentAssignment{MemberID: m.MemberID, Progress: progress})
		g.startSession(g.state.members[m.MemberID], now)
	}
	g.emit(TargetEpoch{Epoch: epoch})
	return g, nil
}

func (m *ClassicGroupMember) offers(protocol string) bool {
	return slices.ContainsFunc(m.Protocols, func(p Protocol) bool { return p.Name == protocol })
}

// metadata returns the member's metadata for the protocol, falling back to that of its first protocol.
func (m *ClassicGroupMember) metadata(protocol string) []byte {
	for _, p := range m.Protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	if len(m.Protocols) == 0 {
		return nil
	}
	return m.Protocols[0].Metadata
}

// OnlyClassicWithout reports whether, leaving out the named members, the group has members and all of them are classic.
func (g *Group) OnlyClassicWithout(gone ...string) bool {
	left := 0
	for id, m := range g.state.members {
		if slices.Contains(gone, id) {
			continue
		}
		if m.Classic == nil {
			return false
		}
		left++
	}
	return left > 0
}

// downgrade returns the classic group that remains once the members in gone have left, or nil if the group cannot be
// downgraded.
func (g *Group) downgrade(gone map[string]bool) *ClassicGroup {
	left := 0
	for id, m := range g.state.members {
		if gone[id] {
			continue
		}
		if m.Classic == nil {
			return nil
		}
		left++
	}
	if left == 0 || left > g.opts.Config.ClassicMax || !g.opts.Config.Policy.DowngradeEnabled() {
		return nil
	}
	return g.classicGroup(gone, true)
}

// classicGroup converts the group, without the members in gone, to a classic group. All remaining members must be classic.
//
// Members are assigned the partitions that they own, not their targets as in Kafka. If the group were upgraded again before its
// rebalance completed, a target could name a partition that another member is still consuming. If any member's partitions
// differ from its target, the group must rebalance, or some partitions would stay unowned.
func (g *Group) classicGroup(gone map[string]bool, rebalance bool) *ClassicGroup {
	c := &ClassicGroup{Generation: g.state.epoch, Rebalance: rebalance}
	var members []*Member
	for _, id := range g.state.MemberIDs() {
		if !gone[id] {
			members = append(members, g.state.members[id])
		}
	}
	c.Protocol, c.Leader = selectProtocol(members), members[0].MemberID
	for _, m := range members {
		cm := ClassicGroupMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost,
			SessionTimeout: m.Classic.SessionTimeout, RebalanceTimeout: m.RebalanceTimeout, Protocols: m.Classic.Protocols}
		e, err := parseMetadata(cm.metadata(c.Protocol))
		g.must(err) // The metadata was validated when the member joined.
		owned := m.Held().Lists()
		if !equalAssignments(owned, g.state.target[m.MemberID]) {
			c.Rebalance = true
		}
		cm.Assignment = appendAssignment(e.version, owned, g.opts.Topics)
		c.Members = append(c.Members, cm)
	}
	return c
}

// selectProtocol returns the protocol that most members prefer among those that all support.
func selectProtocol(members []*Member) string {
	support := map[string]int{}
	for _, m := range members {
		for _, p := range m.Classic.Protocols {
			support[p.Name]++
		}
	}
	votes := map[string]int{}
	best := ""
	for _, m := range members {
		for _, p := range m.Classic.Protocols {
			if support[p.Name] != len(members) {
				continue
			}
			votes[p.Name]++
			if best == "" || votes[p.Name] > votes[best] {
				best = p.Name
			}
			break
		}
	}
	if best == "" {
		return members[0].Classic.Protocols[0].Name
	}
	return best
}

// end deletes the group in favour of a classic one.
func (g *Group) end(c *ClassicGroup) Outcome {
	g.emit(DeleteGroup{})
	g.timers = reconcile.Timers{}
	o := g.finish()
	o.Classic = c
	return o
}

// waitsForOthers reports whether another member still owns a partition in m's target assignment.
func (s *State) waitsForOthers(m *Member) bool {
	for topic, partitions := range s.target[m.MemberID] {
		for _, p := range partitions {
			if _, has := m.Assigned.Has(topic, p); !has && s.Owner(topic, p) != "" {
				return true
			}
		}
	}
	return false
}
