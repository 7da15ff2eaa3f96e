package diagnosis

import (
	"fmt"
	"slices"

	"millrace/internal/escape"
	"millrace/perf/forecast"
)

// Condition is one finding about a cluster's health. `cluster status`, the admin page and a diagnosis all show these.
type Condition struct {
	Kind          ConditionKind `json:"kind"`
	Nodes         []int32       `json:"nodes"`
	Subject       string        `json:"subject"` // A clause, such as "node 2 is fenced".
	Text          string        `json:"text"`    // Whole sentences, with the way out.
	BlocksRestart bool          `json:"blocks_restart"`
}

// ConditionKind is a kind of Condition.
type ConditionKind string

// The kinds of condition.
const (
	NoController    ConditionKind = "no_controller"
	NodeDown        ConditionKind = "node_down"
	NodeFault       ConditionKind = "node_fault"
	Unverified      ConditionKind = "unverified" // Something could not be asked.
	Offline         ConditionKind = "offline"
	UnderMinISR     ConditionKind = "under_min_isr"
	UnderReplicated ConditionKind = "under_replicated"
	DiskFull        ConditionKind = "disk_full"
	DiskFilling     ConditionKind = "disk_filling"
	DiskFullSoon    ConditionKind = "disk_full_soon"
	CompressionLags ConditionKind = "compression_behind"
	Damaged         ConditionKind = "damaged"
	RecordsLost     ConditionKind = "records_lost"
	TooFewRacks     ConditionKind = "too_few_racks"
	Notice          ConditionKind = "notice" // Advice that is no fault.
)

// Conditions is a list of findings.
type Conditions []Condition

// Healthy reports whether no condition is a fault.
func (all Conditions) Healthy() bool { return len(all.Faults()) == 0 }

// Faults returns the conditions that block a rolling restart, and those under which records are refused.
func (all Conditions) Faults() Conditions {
	return slices.DeleteFunc(slices.Clone(all), func(c Condition) bool { return !c.BlocksRestart && c.Kind != DiskFull })
}

// Blocking returns the conditions for which a rolling restart must wait.
func (all Conditions) Blocking() Conditions {
	return slices.DeleteFunc(slices.Clone(all), func(c Condition) bool { return !c.BlocksRestart })
}

// Health is what is known about a cluster's health. A source leaves out what it does not know.
type Health struct {
	HasController bool
	Voters        []int32
	Nodes         []NodeHealth

	// These count partitions. Unserved is the part of Offline whose leaders cannot open their logs.
	Offline, Unserved, UnderMinISR, UnderReplicated, TooFewRacks int
	// Corrupt and LostRecords count partitions too, for a source that has no NodeHealth.Damage.
	Corrupt, LostRecords int
}

// NodeHealth is one node's part of Health.
type NodeHealth struct {
	ID          int32
	State       string // up, unreachable, fenced, stopped, down, unlisted or unregistered
	Address     string // At which a client has tried it.
	Maintenance bool
	Faults      []string // Clauses in which the node describes its stalls, clock skew and unserved logs.

	SilentOnDirs  bool
	Full, Filling []string // Data directories.
	Disks         []forecast.Disk
	Damage        []Damage
}

// Damage is a run of unreadable records.
type Damage struct {
	Text string // A clause, with the way out.
	Lost bool   // No replica has the records.
}

// Conditions returns the findings. What waiting cannot end, or only a restart can, does not block a rolling restart.
func (h *Health) Conditions() Conditions {
	all := Conditions{}
	for _, n := range h.Nodes {
		for _, fault := range n.Faults {
			all.add(NodeFault, true, []int32{n.ID}, fmt.Sprintf("node %d: %s", n.ID, escape.Text(fault)), ".")
		}
	}

	if h.HasController {
		h.addNodes(&all)
		h.addPartitions(&all)
	} else {
		all = append(all, h.noController())
	}

	for _, n := range h.Nodes {
		all.addDisks(n)
		all.addForecasts(n)
		all.addDamage(n)
	}
	all.addCount(Damaged, true, h.Corrupt, "partitions with corruption that is not repaired yet",
		"`millrace cluster status` names them.")
	all.addCount(RecordsLost, false, h.LostRecords, "partitions with lost records", "`millrace cluster status` names them.")
	if h.TooFewRacks > 0 {
		all.add(TooFewRacks, false, []int32{}, plural(h.TooFewRacks, "partition")+" could be in more racks",
			", so that the loss of one takes fewer replicas: run `millrace cluster balance`.")
	}
	return all
}

// add appends a condition whose text begins with its subject.
func (all *Conditions) add(kind ConditionKind, blocks bool, nodes []int32, subject, rest string) {
	*all = append(*all, Condition{Kind: kind, Nodes: nodes, Subject: subject, Text: sentence("%s%s", subject, rest), BlocksRestart: blocks})
}

func (all *Conditions) addCount(kind ConditionKind, blocks bool, count int, counted, advice string) {
	if count > 0 {
		all.add(kind, blocks, []int32{}, fmt.Sprintf("%s: %d", counted, count), ". "+advice)
	}
}

// noController names the silent nodes too. Their own conditions would advise commands that need a controller.
func (h *Health) noController() Condition {
	c := Condition{
		Kind: NoController, Nodes: []int32{}, Subject: "there is no controller", BlocksRestart: true,
		Text: fmt.Sprintf("No controller, so this may be out of date. %d of the voters %v must run and reach each other; "+
			"if they are lost for good, see `millrace cluster recover --help`.", len(h.Voters)/2+1, h.Voters),
	}
	for _, n := range h.Nodes {
		if n.State != "up" {
			c.Nodes = append(c.Nodes, n.ID)
		}
	}
	if len(c.Nodes) > 0 {
		c.Text += fmt.Sprintf(" Nodes that are not up: %v.", c.Nodes)
	}
	return c
}

func (h *Health) addNodes(all *Conditions) {
	for _, n := range h.Nodes {
		say := func(kind ConditionKind, clause, rest string) {
			all.add(kind, true, []int32{n.ID}, fmt.Sprintf("node %d %s", n.ID, clause), rest)
		}

		switch {
		case n.State == "up" && n.SilentOnDirs:
			say(Unverified, "does not describe its data directories", ", so it may have damage. If this lasts, check its disks and its log.")
		case n.State == "up":
		case n.State == "unlisted":
			say(Unverified, "has no listener of this name", ": for its state, run this command against a listener that all nodes have.")
		case n.State == "unregistered":
			say(NodeDown, "is unregistered", fmt.Sprintf(", or has no listener of this name. "+
				"If it is gone for good, run `millrace cluster remove %d`.", n.ID))
		case len(n.Faults) > 0: // They say more.
		case n.State == "unreachable" && n.Address == "":
			say(NodeDown, "is unreachable", ": the cluster lists it as running, but it does not answer.")
		case n.State == "unreachable":
			say(NodeDown, "is unreachable", fmt.Sprintf(": the cluster lists it as running, but it does not answer at %s, which it advertises. "+
				"If this lasts, connect to a listener whose addresses this host reaches, or correct the node's advertised.listeners.",
				escape.Text(n.Address)))
		case n.Maintenance:
			say(NodeDown, "is down for maintenance", fmt.Sprintf(". Start it, then run `millrace cluster maintenance end %d`.", n.ID))
		default:
			say(NodeDown, "is "+n.State, fmt.Sprintf(": start or reconnect it, or run `millrace cluster remove %d` if it is gone for good.", n.ID))
		}
	}
}

func (h *Health) addPartitions(all *Conditions) {
	all.addCount(Offline, true, h.Unserved, "partitions whose logs cannot be opened", "`millrace cluster status` names the cause.")
	all.addCount(Offline, true, h.Offline-h.Unserved, "offline partitions", "They wait for a replica that has all records, or after a "+
		"power failure for all that were in sync. `millrace topic elect --all --unclean` shows what the others have.")
	all.addCount(UnderMinISR, true, h.UnderMinISR, "partitions that refuse acks=all",
		"They have fewer replicas in sync than min.insync.replicas.")
	all.addCount(UnderReplicated, true, h.UnderReplicated, "under-replicated partitions", "A replica is down or catching up.")
}

// addDisks blocks nothing, since adding a disk takes a rolling restart.
func (all *Conditions) addDisks(n NodeHealth) {
	for _, dir := range n.Full {
		all.add(DiskFull, false, []int32{n.ID}, fmt.Sprintf("node %d: %s is full", n.ID, escape.Text(dir)),
			". Add space, lower retention.ms or run `millrace topic delete-records`.")
	}
	for _, dir := range n.Filling {
		if !slices.Contains(n.Full, dir) {
			all.add(DiskFilling, false, []int32{n.ID},
				fmt.Sprintf("node %d: data directory %s has less than 10%% of its disk available", n.ID, escape.Text(dir)), ".")
		}
	}
}

// addDamage blocks while damage may yet be repaired, since a node that is stopped now may have the only copy. Lost records would
// block every rolling restart.
func (all *Conditions) addDamage(n NodeHealth) {
	for _, d := range n.Damage {
		c := Condition{
			Kind: Damaged, Nodes: []int32{n.ID}, BlocksRestart: !d.Lost,
			Subject: fmt.Sprintf("node %d has damaged records", n.ID),
			Text:    fmt.Sprintf("Node %d: %s.", n.ID, escape.Text(d.Text)),
		}
		if d.Lost {
			c.Kind = RecordsLost
		}
		*all = append(*all, c)
	}
}
