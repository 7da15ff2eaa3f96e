package admin

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/admin/census"
	"millrace/engine"
	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/perf/diagnosis"
	"millrace/perf/forecast"
)

// clusterState is the response of /api/cluster.
type clusterState struct {
	Disconnected string                 `json:"disconnected"` // why this node's view may be out of date
	RaftLeader   int32                  `json:"raft_leader"`
	RaftTerm     int64                  `json:"raft_term"`
	Partitions   census.ConditionCounts `json:"partitions"`
	Topics       []census.TroubledTopic `json:"troubled_topics"`
	Nodes        []*nodeRow             `json:"nodes"`
	Findings     diagnosis.Conditions   `json:"findings"`

	Healing *controller.HealingStatus `json:"self_healing,omitempty"`
}

type nodeRow struct {
	census.FollowerLag
	State       string      `json:"state"`
	Voter       bool        `json:"voter"`
	PeerAddress string      `json:"peer_address"`
	Rack        string      `json:"rack"`
	Leaders     int         `json:"leaders"`
	Replicas    int         `json:"replicas"`
	InSync      int         `json:"in_sync"`
	Report      *nodeReport `json:"report"` // nil if it is fenced or did not respond
	// Findings are the stalls and the clock skew of a node without a report, if it still answers for those.
	Findings []string `json:"findings,omitempty"`
	// Down marks a fenced node that answers neither this node nor any other.
	Down bool `json:"down,omitempty"`

	IfLost      census.Loss     `json:"if_lost"`
	Maintenance *maintenanceRow `json:"maintenance,omitempty"`
}

// maintenanceRow leaves out the obstacle to a stop, which may name a topic that the caller must not see.
type maintenanceRow struct {
	ReadyToStop bool `json:"ready_to_stop"`
	Dependents  int  `json:"dependents"`
}

// nodeReport holds the facts that only the node itself knows.
type nodeReport struct {
	Version     string           `json:"version"`
	Started     time.Time        `json:"started"`
	Health      string           `json:"health"`
	Connections int64            `json:"connections"`
	FreeBytes   int64            `json:"free_bytes"` // On its fullest data directory; -1 if unknown.
	Followers   census.LagTotals `json:"followers"`

	Damaged    int64    `json:"damaged_shards"`
	Unrepaired int      `json:"damaged_ranges"`
	Filling    []string `json:"filling,omitempty"` // The data directories with less than a tenth of their disk free.
	Full       []string `json:"full,omitempty"`    // Those that refuse writes for lack of space.

	Disks []forecast.Disk `json:"disks,omitempty"` // They name no topic, since all callers share a report.
}

func (v *view) ownReport(struct{}) *nodeReport {
	r := &nodeReport{
		Version: v.Version, Started: v.Started, Connections: v.Net.ConnectionsOpen.Load(), FreeBytes: -1, Followers: census.LedLags(v.Node),
	}
	r.Disks = forecast.Redacted(v.Capacity.Disks(), func(string) bool { return false })
	if err := v.Healthy(); err != nil {
		r.Health = err.Error()
	}
	r.Damaged = v.engine(func(m *engine.Metrics) int64 { return m.QuarantinedShards.Load() })
	for _, dir := range v.Repair.Reports() {
		if dir.Full {
			r.Full = append(r.Full, escape.ID(dir.Dir))
		}
		for _, n := range dir.Counts {
			r.Unrepaired += n
		}
	}
	for _, d := range v.Dirs.Disks() {
		if d.TotalBytes > 0 && d.FreeBytes < d.TotalBytes/10 { // as the alert MillraceDiskFilling
			r.Filling = append(r.Filling, escape.ID(d.Directory))
		}
		if d.TotalBytes >= 0 && (r.FreeBytes < 0 || d.FreeBytes < r.FreeBytes) {
			r.FreeBytes = d.FreeBytes
		}
	}
	return r
}

func (v *view) cluster(p *parameters) (any, error) {
	state := v.clusterState()
	state.Topics = visible(p.caller, acl.Topic, state.Topics, func(t *census.TroubledTopic) string { return t.Name })
	return state, nil
}

// clusterState returns a state that is shared, and includes topics that a caller may not see.
func (v *view) clusterState() clusterState {
	corruption := v.corruption()
	return v.clusterBoard.look(func([]clusterState, float64) []clusterState {
		reports := survey(v, queryNode, v.ownReport, struct{}{})
		image := v.Image()
		c := census.Take(image, corruption)
		out := clusterState{RaftLeader: census.RaftLeader(v.Node), RaftTerm: v.Raft.Metrics().Term.Load(), Partitions: c.All,
			Topics: c.Troubled, Nodes: v.nodeRows(image, c, reports)}
		// A node is fenced when the disk of its cluster state hangs, and only that node can say so.
		if slices.ContainsFunc(out.Nodes, func(n *nodeRow) bool { return n.State == "fenced" }) {
			findings := v.Health.AllFindings()
			for _, n := range out.Nodes {
				if texts, answers := findings[n.NodeID]; n.Report == nil {
					n.Findings, n.Down = texts, n.State == "fenced" && !answers
				}
			}
		}
		out.Healing = v.Healing.Status(context.Background(), out.RaftLeader)
		if err := v.Disconnected(); err != nil {
			out.Disconnected = err.Error()
		}
		out.Findings = out.health(corruption).Conditions()
		return []clusterState{out}
	})[0]
}

func (c *clusterState) health(corruption census.Corruption) *diagnosis.Health {
	p := c.Partitions
	h := &diagnosis.Health{
		HasController: c.RaftLeader >= 0,
		Offline:       p.Offline, UnderMinISR: p.UnderMinISR, UnderReplicated: p.UnderReplicated, TooFewRacks: p.TooFewRacks,
		Corrupt: p.Corrupt, LostRecords: p.LostRecords,
	}
	for _, condition := range corruption {
		if condition == census.Offline && h.Unserved < h.Offline {
			h.Unserved++
		}
	}

	for _, row := range c.Nodes {
		n := diagnosis.NodeHealth{ID: row.NodeID, State: row.State, Maintenance: row.Maintenance != nil, Faults: row.Findings}
		if row.Down {
			n.State = "down"
		}
		if r := row.Report; r != nil {
			n.Faults = strings.FieldsFunc(r.Health, func(c rune) bool { return c == '\n' })
			n.Full = r.Full
			n.Filling = r.Filling
			n.Disks = r.Disks
		}

		h.Nodes = append(h.Nodes, n)
		if row.Voter {
			h.Voters = append(h.Voters, row.NodeID)
		}
	}
	return h
}

// nodeRows lists Raft members and brokers: a node that is joining or being removed is only one of the two. It also lists
// the nodes that are neither, but still have replicas.
func (v *view) nodeRows(image *cluster.Image, c *census.Partitions, reports map[int32]*nodeReport) (rows []*nodeRow) {
	lags, nodes := census.LagTotals{}, map[int32]nodeRow{}
	for _, r := range reports {
		for _, l := range r.Followers {
			lags.Add(l)
		}
	}
	for id := range c.Replicas {
		nodes[id] = nodeRow{State: "unregistered"}
	}
	for _, m := range v.Raft.Members() {
		nodes[m.NodeID] = nodeRow{State: "unregistered", Voter: m.Voter, PeerAddress: m.Address}
	}
	maintenance := v.AllMaintenance(context.Background())
	for _, b := range image.Brokers() {
		row := nodes[b.NodeID]
		if m, on := maintenance[b.NodeID]; on {
			row.Maintenance = &maintenanceRow{ReadyToStop: m.Obstacle == "", Dependents: m.Dependents}
		}
		row.Rack = b.Rack
		switch {
		case b.Stopped:
			row.State = "stopped"
		case b.Fenced:
			row.State = "fenced"
		case reports[b.NodeID] == nil:
			row.State = "unreachable"
		default:
			row.State = "up"
		}
		nodes[b.NodeID] = row
	}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		row := nodes[id]
		row.FollowerLag = census.FollowerLag{NodeID: id, Records: lags[id].Records, Seconds: lags[id].Seconds}
		row.Leaders, row.Replicas, row.InSync, row.Report = c.Leaders[id], c.Replicas[id], c.InSync[id], reports[id]
		row.IfLost = c.IfLost[id]
		rows = append(rows, &row)
	}
	return rows
}
