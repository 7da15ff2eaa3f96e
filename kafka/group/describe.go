package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns one group of a DescribeGroups response for the given request version.
func (c *Coordinator) Describe(id string, version int16) (out kmsg.DescribeGroupsResponseGroup) {
	out = kmsg.NewDescribeGroupsResponseGroup()
	out.Group = id
	defer c.contain(id, func() { out.ErrorCode, out.Members = kerr.NotCoordinator.Code, nil })
	g := c.classic(id)
	if g == nil {
		out.State = "Dead"
		if version >= 6 {
			out.ErrorCode, out.ErrorMessage = errorFields(c.notFound(id, typeClassic))
		}
		return out
	}
	out.State, out.ProtocolType = g.state.String(), g.protocolType
	if g.state == stable {
		out.Protocol = g.protocol
	}
	for _, m := range g.members {
		dm := kmsg.NewDescribeGroupsResponseGroupMember()
		dm.MemberID, dm.ClientID, dm.ClientHost = m.id, m.clientID, m.host
		if m.instance != "" {
			dm.InstanceID = kmsg.StringPtr(m.instance)
		}
		if g.state == stable {
			dm.ProtocolMetadata, dm.MemberAssignment = m.metadata(g.protocol), m.assignment
		}
		out.Members = append(out.Members, dm)
	}
	return out
}

// Member is one member of a group of any kind, for operators.
type Member struct {
	ID, InstanceID, ClientID, Host string
	Assigned                       []Assigned

	// These fields are set for members of streams groups, for which Assigned lists the input partitions of the active tasks.
	Process         string
	Active, Standby []Tasks
}

// Assigned lists the partitions of one topic that are assigned to a member.
type Assigned struct {
	Topic      string
	Partitions []int32
}

// Members lists the members of a group, in no order.
func (c *Coordinator) Members(id string) []Member {
	defer c.contain(id, nil)
	if g := c.group(id); g != nil {
		return g.memberViews()
	}
	return nil
}

func (g *classic) summary() Summary {
	return Summary{g.id, typeClassic, g.state.String(), len(g.members)}
}

func (g *classic) protocolName() string { return g.protocolType }

func (g *classic) memberViews() (list []Member) {
	for _, m := range g.members {
		out := Member{ID: m.id, InstanceID: m.instance, ClientID: m.clientID, Host: m.host}
		if g.state == stable {
			out.Assigned = m.assigned()
		}
		list = append(list, out)
	}
	return list
}
