package meta

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"millrace/internal/fields"
)

// rosterMachine is the roster's machine number in a snapshot. A standalone broker has no roster.
const rosterMachine = 0

// roster is the replicated list of members. Every Raft configuration change carries the whole new roster. Which members vote is
// recorded only in Raft's configuration.
type roster struct {
	Members  []seat           `json:"members"`
	Former   map[uint64]int32 `json:"former,omitempty"` // node ids by member id
	Founding bool             `json:"founding,omitempty"`
}

// seat is a member's entry in the roster.
type seat struct {
	Member
	Leaving  bool `json:"leaving,omitempty"`  // to be demoted, then removed
	Replaced bool `json:"replaced,omitempty"` // a newer member has its node id
}

// Apply implements Machine.
func (r *roster) Apply([]byte) ([]byte, error) { return nil, errors.New("the roster has no commands") }

// View implements Machine.
func (r *roster) View() io.WriterTo {
	state := appendJSON(nil, r)
	return fields.View(func(w *fields.Writer) { w.B = append(w.B, state...) })
}

// Load implements Machine.
func (r *roster) Load(state []byte) (install func(), err error) {
	var loaded roster
	err = json.Unmarshal(state, &loaded)
	return func() { *r = loaded }, err
}

func withRoster(machines map[uint8]Machine, r *roster) map[uint8]Machine {
	machines = maps.Clone(machines)
	machines[rosterMachine] = r
	return machines
}

func (r *roster) clone() roster {
	c := roster{Members: slices.Clone(r.Members), Former: map[uint64]int32{}, Founding: r.Founding}
	maps.Copy(c.Former, r.Former)
	return c
}

// recovered returns the roster of a cluster that restarts from one survivor. The others stay listed, so that they get their node
// ids back.
func (r *roster) recovered(survivor uint64) roster {
	c := r.clone()
	c.Founding = false
	if s := c.find(survivor); s != nil {
		s.Leaving = false
	}
	return c
}

// find returns the seat of a member id, or nil.
func (r *roster) find(id uint64) *seat { return r.first(func(s seat) bool { return s.ID == id }) }

// findNode returns the seat of the member that has a node id now, or nil.
func (r *roster) findNode(nodeID int32) *seat {
	return r.first(func(s seat) bool { return s.NodeID == nodeID && !s.Replaced })
}

func (r *roster) first(match func(seat) bool) *seat {
	if i := slices.IndexFunc(r.Members, match); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// freeNodeID returns a node id that no member has or had, and that is not in avoid: prefer if it can, or else the lowest.
func (r *roster) freeNodeID(prefer int32, avoid []int32) int32 {
	avoid = slices.AppendSeq(slices.Clone(avoid), maps.Values(r.Former))
	free := func(id int32) bool { return r.findNode(id) == nil && !slices.Contains(avoid, id) }

	if preferred := max(prefer, 1); free(preferred) {
		return preferred
	}
	for id := int32(1); ; id++ {
		if free(id) {
			return id
		}
	}
}

func confChange(kind raftpb.ConfChangeType, id uint64) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: kind.Enum(), NodeId: &id}
}

// changeMembers proposes a membership change unless another is in progress, so that each roster derives from the previous one.
func (l *loop) changeMembers(next roster, changes ...*raftpb.ConfChangeSingle) {
	o := l.inOffice()
	if o.changing || l.joint() {
		return
	}

	err := l.raft.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes, Context: appendJSON(nil, next)})
	o.changing = err == nil
}

// joint reports whether Raft is in a joint configuration, which needs majorities of both the old and the new voters.
func (l *loop) joint() bool { return len(l.conf.VotersOutgoing) > 0 }

// applyMembers applies a committed membership change to the roster and to Raft.
func (l *loop) applyMembers(e *raftpb.Entry) error {
	c := &raftpb.ConfChangeV2{}
	err := proto.Unmarshal(e.Data, c)
	if err != nil || e.GetType() != raftpb.EntryConfChangeV2 || len(l.roster.Members) == 0 {
		return errors.New("a change of membership that this program cannot read")
	}

	if len(c.Context) > 0 { // The entry that leaves a joint configuration has no roster.
		install, err := l.roster.Load(c.Context)
		if err != nil {
			return err
		}
		install()
	}

	l.conf = nil // Raft may ask for a snapshot before it returns the new configuration
	l.conf = l.raft.ApplyConfChange(c)
	l.office.changing = false
	// A cluster that was founded for three voters is complete once the founder is no longer the only one.
	if len(l.conf.Voters) > 1 && !l.joint() {
		l.roster.Founding = false
	}
	l.publishMembers()
	return nil
}

// publishMembers sets what Node.Membership returns, and dismisses this node if it is no longer a member.
func (l *loop) publishMembers() {
	n := l.node
	next := &Membership{Former: slices.Collect(maps.Keys(l.roster.Former)), Founding: l.roster.Founding, changed: make(chan struct{})}
	if n.id.member == 0 { // A standalone broker has no roster.
		next.Members = []Member{{ID: l.self(), NodeID: n.id.nodeID, Voter: true}}
	}

	leaving := false
	for _, s := range l.roster.Members {
		s.Voter = slices.Contains(l.conf.GetVoters(), s.ID)
		leaving = leaving || s.Leaving
		if s.Replaced {
			next.Former = append(next.Former, s.ID)
		} else {
			next.Members = append(next.Members, s.Member)
		}
	}
	slices.SortFunc(next.Members, func(a, b Member) int { return cmp.Compare(a.NodeID, b.NodeID) })

	next.joint = l.joint()
	voters := oddUpTo(min(l.roster.votersWanted(), len(next.Members)))
	next.Settled = !leaving && !next.joint && len(l.conf.Voters) == voters

	previous := n.members.Swap(next)
	close(previous.changed)
	if slices.Contains(next.Former, l.self()) {
		n.Dismiss()
	}
}

func (r *roster) votersWanted() int {
	wanted := 1
	for _, s := range r.Members {
		if !s.Leaving {
			wanted = max(wanted, s.VotersWanted)
		}
	}
	return wanted
}
