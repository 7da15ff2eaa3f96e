package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/meta/config"
	"millrace/meta/controller"
	"millrace/node"
	"millrace/node/repair"
	"millrace/perf/diagnosis"
	"millrace/perf/forecast"
)

type clusterStatus struct {
	ClusterID       string               `json:"cluster_id"`
	Controller      int32                `json:"controller"` // -1: none
	Term            int32                `json:"term"`
	Voters          []int32              `json:"voters"`
	Level           int16                `json:"level"`
	Healthy         bool                 `json:"healthy"`
	Nodes           []nodeStatus         `json:"nodes"`
	Partitions      int                  `json:"partitions"`
	Offline         int                  `json:"offline"`
	UnderMinISR     int                  `json:"under_min_isr"`
	AtMinISR        int                  `json:"at_min_isr"`
	UnderReplicated int                  `json:"under_replicated"`
	Reassigning     int                  `json:"reassigning"`
	TooFewRacks     int                  `json:"too_few_racks"`
	Affected        []partitionStatus    `json:"affected_partitions"`
	Store           *storeStatus         `json:"store,omitempty"`
	Disks           []forecast.Disk      `json:"disks,omitempty"`
	NodeLosses      []forecast.Loss      `json:"node_losses,omitempty"`
	Advice          []string             `json:"advice"` // The texts of the findings.
	Findings        diagnosis.Conditions `json:"findings"`

	Healing *controller.HealingStatus `json:"self_healing,omitempty"`

	partitions []partitionView
	unserved   int // The part of Offline whose leaders cannot open their logs.
}

type nodeStatus struct {
	ID       int32  `json:"id"`
	Address  string `json:"address"`
	Peer     string `json:"peer_address"`
	Rack     string `json:"rack"`
	State    string `json:"state"` // up, unreachable, fenced, unlisted or unregistered
	Role     string `json:"role"`  // controller, voter, learner or empty
	RaftLag  *int64 `json:"raft_lag"`
	LevelMax *int32 `json:"level_max"`
	Leaders  int    `json:"leaders"`
	Replicas int    `json:"replicas"`

	Lacks    string   `json:"lacks,omitempty"`    // The logins or ACLs that other nodes enforce and this one does not.
	Findings []string `json:"findings,omitempty"` // The stalls and the clock skew that the node reports.

	PlainReplication bool `json:"plain_replication,omitempty"` // The node allows replication without TLS.

	Maintenance *node.Maintenance `json:"maintenance,omitempty"`

	Directories []repair.Report `json:"directories,omitempty"` // The scrubber and the damage of each data directory.

	describesDirs bool
	silentOnDirs  bool // The node is up, and the request for its directories has failed.
	cordoned      bool // The node is up, and all its directories are cordoned.
}

// The states of a partition that troubleFlags select.
const (
	stateOffline         = "offline"
	stateUnderReplicated = "under-replicated"
	stateUnderMinISR     = "under min ISR"
	stateAtMinISR        = "at min ISR"
)

type partitionStatus struct {
	partitionView
	States []string `json:"states"`
}

func clusterStatusCommand(a *base.App) *cobra.Command {
	var (
		flags         remote.Flags
		check, asJSON bool
		wait          time.Duration
	)
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, voters, disks and partitions that need attention",
		Long: `Show nodes, voters, disks and partitions that need attention. Without a quorum it shows the last known state.
A node is up, fenced (the controller gets no heartbeat from it), unreachable (not fenced, but it does not answer this command),
unlisted (it has no listener of the name that this command reached) or unregistered.
"At min ISR" counts under-replicated partitions that would refuse acks=all after one more failure.
A disk's FREE is what records may still take. Its forecast accounts for retention, compression and compaction.`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			failing := diagnosis.Conditions.Blocking
			if check {
				failing = diagnosis.Conditions.Faults
			}
			if wait > 0 {
				if err := awaitStatus(cmd.Context(), a, &flags, wait, failing); err != nil {
					return err
				}
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				status, err := readStatus(ctx, s)
				switch {
				case err != nil:
				case asJSON:
					err = a.PrintJSON(status)
				default:
					err = a.Table(status.write)
				}
				if err == nil && (check || wait > 0) && len(failing(status.Findings)) > 0 {
					return base.ErrQuiet
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&check, "check", false,
		"exit with 1 unless healthy: no controller, a node that is down or stalls, a replica out of sync, damage, or a full disk")
	cmd.Flags().DurationVar(&wait, "wait", 0,
		"wait this long until a rolling restart may go on, also while no broker answers, or exit with 1; a full disk counts only if its replicas leave their ISRs")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// awaitStatus returns once failing selects no finding, or the time is over. It fails only if waiting is of no use.
func awaitStatus(parent context.Context, a *base.App, flags *remote.Flags, wait time.Duration,
	failing func(diagnosis.Conditions) diagnosis.Conditions) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	end := time.Now().Add(wait)
	return await(ctx, a, func() (string, bool, error) {
		var status *clusterStatus
		err := flags.Admin(ctx, func(ctx context.Context, s *remote.Session) (err error) {
			status, err = readStatus(ctx, s)
			if err == nil && len(failing(status.Findings)) > 0 {
				err = errors.New(subjectsOf(failing(status.Findings)))
			}
			return err
		})
		if _, usage := errors.AsType[*base.UsageError](err); usage {
			return "", false, err
		}
		switch {
		case err == nil && status.Healthy:
			return "the cluster is healthy", true, nil
		case err == nil:
			return "a rolling restart may go on, but " + subjectsOf(status.Findings.Faults()), true, nil
		case time.Now().After(end):
			return fmt.Sprintf("gave up waiting after %v", wait), true, nil
		}
		return "waiting: " + err.Error(), false, nil
	})
}

// subjectsOf sums up findings.
func subjectsOf(findings diagnosis.Conditions) string {
	const namedMax = 3
	var subjects []string
	for _, f := range findings {
		if !slices.Contains(subjects, f.Subject) && len(subjects) < namedMax {
			subjects = append(subjects, f.Subject)
		}
	}
	return strings.Join(subjects, "; ")
}

// report adds findings. Healthy and Advice follow from them alone.
func (c *clusterStatus) report(found ...diagnosis.Condition) {
	c.Findings = append(c.Findings, found...)
	c.Healthy = c.Findings.Healthy()
	for _, f := range found {
		c.Advice = append(c.Advice, f.Text)
	}
}

// notice adds advice for which a rolling restart need not wait.
func (c *clusterStatus) notice(format string, args ...any) {
	c.report(diagnosis.Condition{Kind: diagnosis.Notice, Nodes: []int32{}, Text: fmt.Sprintf(format, args...)})
}

// doubt adds a finding that blocks a rolling restart because the status may be incomplete.
func (c *clusterStatus) doubt(subject, text string) {
	c.report(diagnosis.Condition{Kind: diagnosis.Unverified, Nodes: []int32{}, Subject: subject, Text: text, BlocksRestart: true})
}

func readStatus(ctx context.Context, s *remote.Session) (*clusterStatus, error) {
	q, err := s.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	var secondView string
	if q.LeaderID < 0 {
		if id, second := s.SecondOpinion(ctx, q); second != nil {
			q, s.Home = second, []*kgo.Broker{s.Raw.Broker(int(id))}
			secondView = fmt.Sprintf("The node that was asked is out of touch with the controller, so this is node %d's view.", id)
		}
	}
	v, err := readView(ctx, s)
	if err != nil {
		return nil, err
	}
	minISR := map[string]int{}
	var untiered []string
	if err := eachConfig(ctx, s, kmsg.ConfigResourceTypeTopic, v.topics, []string{"min.insync.replicas", config.RemoteStorage},
		func(topic string, c kmsg.DescribeConfigsResponseResourceConfig) {
			switch value := base.Deref(c.Value); {
			case c.Name != config.RemoteStorage:
				minISR[topic], _ = strconv.Atoi(value)
			case value != "true" && !slices.Contains(v.internal, topic):
				untiered = append(untiered, topic)
			}
		}); err != nil {
		return nil, err
	}
	level, supported := readLevels(ctx, s, v)
	c := &clusterStatus{ClusterID: v.id, Controller: q.LeaderID, Term: q.LeaderEpoch, Voters: remote.MemberIDs(q.CurrentVoters), Level: level,
		Nodes: nodeStatuses(v, q, supported), Partitions: len(v.partitions), Affected: []partitionStatus{},
		Advice: []string{}, Findings: diagnosis.Conditions{}, partitions: v.partitions}
	if secondView != "" {
		c.doubt("the node that was asked is out of touch with the controller", secondView)
	}
	unserved := addFindings(ctx, s, c)
	addDirectories(ctx, s, c.Nodes)
	racks := c.racks(v)
	for _, p := range v.partitions {
		if unserved[p.topicPartition] && p.Leader >= 0 {
			p.Leader = -1
			c.unserved++
		}
		if _, answers := supported[p.Leader]; !answers && c.Controller < 0 { // no other leader can be elected
			p.Leader = -1
		}
		c.add(p, minISR[p.Topic], racks.TooFew(p.target()))
	}
	slices.SortStableFunc(c.Affected, func(a, b partitionStatus) int {
		return cmp.Or(cmp.Compare(min(a.Leader, 0), min(b.Leader, 0)), len(a.ISR)-len(b.ISR))
	})
	c.Store = sumStores(storeReports(ctx, s, slices.Collect(maps.Keys(supported))))
	if c.Store != nil && c.Store.URL != "" { // A store in the data directory is no backup.
		c.Store.Untiered = untiered
	}
	c.Healing = healingStatus(ctx, s)
	space := readSpace(ctx, s, adminapi.TagSpace)
	c.Disks, c.NodeLosses = space.Disks, space.Losses
	c.report(c.health(v).Conditions()...)
	c.adviseOnNodes()
	c.adviseOnMaintenance()
	c.adviseOnDirectories()
	c.adviseOnPlacement(v)
	adviseOnBacklogs(ctx, s, c)
	adviseOnThrottles(ctx, s, c, v)
	adviseOnEncryption(ctx, s, c)
	if c.Store != nil { // still healthy: a rolling restart must not wait for the store
		for _, text := range c.Store.advice() {
			c.notice("%s", text)
		}
	}
	return c, nil
}

// addFindings adds what the nodes report of themselves, and returns the partitions that depend on a log that cannot be opened.
func addFindings(ctx context.Context, s *remote.Session, c *clusterStatus) map[topicPartition]bool {
	var unserved map[int32][]node.UnservedPartition
	findings, err := clusterReport[[]string](ctx, s, adminapi.TagFindings)
	if err == nil {
		unserved, err = clusterReport[[]node.UnservedPartition](ctx, s, adminapi.TagUnserved)
	}
	if err != nil {
		c.doubt("the nodes could not be asked for their faults",
			fmt.Sprintf("The nodes could not be asked for their faults: %s.", escape.Text(err.Error())))
	}

	offline := map[topicPartition]bool{}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		n.Findings = findings[n.ID]
		for _, p := range unserved[n.ID] {
			offline[topicPartition{p.Topic, p.Partition}] = true
			if p.Cause != "" {
				n.Findings = append(n.Findings, fmt.Sprintf("%s:%d is offline: %s", p.Topic, p.Partition, p.Cause))
			}
		}
	}
	return offline
}

func nodeStatuses(v *clusterView, q *remote.QuorumView, supported map[int32]int16) (list []nodeStatus) {
	nodes := map[int32]*nodeStatus{}
	get := func(id int32) *nodeStatus {
		if nodes[id] == nil {
			nodes[id] = &nodeStatus{ID: id, State: "unregistered", Peer: q.Peers[id]}
		}
		return nodes[id]
	}
	for _, b := range v.brokers {
		n := get(b.NodeID)
		n.Address, n.Rack, n.State = remote.HostPort(b.Host, b.Port), base.Deref(b.Rack), "unreachable"
		if level := int32(supported[n.ID]); level > 0 {
			n.State, n.LevelMax = "up", &level
		} else if b.IsFenced {
			n.State = "fenced"
		}
	}
	for role, members := range map[string][]remote.RaftMember{"voter": q.CurrentVoters, "learner": q.Observers} {
		for _, m := range members {
			n, lag := get(m.ReplicaID), max(0, q.HighWatermark-m.LogEndOffset)
			n.Role = role
			if n.ID == q.LeaderID {
				n.Role = "controller"
			}
			if m.LogEndOffset >= 0 && q.LeaderID >= 0 {
				n.RaftLag = &lag
			}
		}
	}
	for _, p := range v.partitions {
		for _, id := range p.Replicas {
			get(id).Replicas++
			if id == p.Leader {
				get(id).Leaders++
			}
		}
		for _, id := range p.ISR {
			if n := get(id); n.Address == "" {
				n.State = "unlisted"
			}
		}
	}
	for id, m := range v.maintenance {
		get(id).Maintenance = &m
	}
	for id, lacks := range v.unprotected {
		get(id).Lacks = lacks
	}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		list = append(list, *nodes[id])
	}
	return list
}

func (c *clusterStatus) add(p partitionView, minISR int, tooFewRacks bool) {
	var states []string
	mark := func(holds bool, counter *int, state string) {
		if holds {
			*counter++
			states = append(states, state)
		}
	}
	short := p.Leader >= 0 && len(p.ISR) < len(p.origin())
	mark(p.Leader < 0, &c.Offline, stateOffline)
	mark(short, &c.UnderReplicated, stateUnderReplicated)
	mark(short && len(p.ISR) < minISR, &c.UnderMinISR, stateUnderMinISR)
	mark(short && len(p.ISR) == minISR, &c.AtMinISR, stateAtMinISR)
	mark(tooFewRacks, &c.TooFewRacks, "too few racks")
	mark(p.moving(), &c.Reassigning, "reassigning")
	if states != nil {
		c.Affected = append(c.Affected, partitionStatus{p, states})
	}
}

// health returns what the rules for the findings need.
func (c *clusterStatus) health(v *clusterView) *diagnosis.Health {
	h := &diagnosis.Health{
		HasController: c.Controller >= 0, Voters: c.Voters,
		Offline: c.Offline, Unserved: c.unserved, UnderMinISR: c.UnderMinISR, UnderReplicated: c.UnderReplicated,
	}
	if v.rackWarning() == "" { // A balance would make that warning come true.
		h.TooFewRacks = c.TooFewRacks
	}

	for _, n := range c.Nodes {
		node := diagnosis.NodeHealth{
			ID: n.ID, State: n.State, Address: n.Address, Maintenance: n.Maintenance != nil, Faults: n.Findings, SilentOnDirs: n.silentOnDirs,
		}
		for _, r := range n.Directories {
			if r.Full {
				node.Full = append(node.Full, r.Dir)
			}
			node.Damage = append(node.Damage, damageOf(r)...)
		}
		node.Disks = slices.DeleteFunc(slices.Clone(c.Disks), func(d forecast.Disk) bool { return d.Node != n.ID })
		h.Nodes = append(h.Nodes, node)
	}
	return h
}

// adviseOnNodes names what a rolling restart or its end is to change.
func (c *clusterStatus) adviseOnNodes() {
	if c.Controller < 0 {
		return
	}

	upgradable := true
	for _, n := range c.Nodes {
		if n.Lacks != "" {
			c.notice("The cluster is only partly secured: node %d lacks %s. Restart it with the secured settings.", n.ID, n.Lacks)
		}
		upgradable = upgradable && n.LevelMax != nil && *n.LevelMax > int32(c.Level)
	}
	if upgradable {
		c.notice("All nodes support a higher feature level: `millrace cluster upgrade` raises it.")
	}
}

func (c *clusterStatus) write(w *tabwriter.Writer) {
	const shownMax = 20
	escape.Fprintf(w, "cluster %s: controller %s, term %d, voters %v, feature level %d\n\n",
		c.ClusterID, known(int64(c.Controller)), c.Term, c.Voters, c.Level)
	fmt.Fprintln(w, "NODE\tADDRESS\tPEER\tRACK\tSTATE\tROLE\tRAFT LAG\tMAX LEVEL\tLEADERS\tREPLICAS")
	for _, n := range c.Nodes {
		if n.Maintenance != nil {
			n.State += ",maintenance"
		}
		escape.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\n",
			n.ID, base.Dash(n.Address), base.Dash(n.Peer), base.Dash(n.Rack), n.State, base.Dash(n.Role),
			number(n.RaftLag), number(n.LevelMax), n.Leaders, n.Replicas)
	}
	writeDisks(w, c.Disks)
	fmt.Fprintf(w, "\n%s: %d offline, %d under-replicated, %d under min ISR, %d at min ISR, %d reassigning\n",
		base.Count(int64(c.Partitions), "partition"), c.Offline, c.UnderReplicated, c.UnderMinISR, c.AtMinISR, c.Reassigning)
	if summary := c.scrubSummary(); summary != "" {
		fmt.Fprintln(w, "scrubber:", summary)
	}
	if c.Store != nil {
		escape.Fprintf(w, "object store %s: %s\n", c.Store.place(), c.Store.summary())
		if len(c.Store.Untiered) > 0 {
			escape.Fprintf(w, "  %s\n", untieredWarning(c.Store.Untiered, "--json"))
		}
	}
	if room := forecast.DescribeLosses(c.NodeLosses); room != "" {
		fmt.Fprintln(w, "if a node is lost:", room)
	}
	writeHealing(w, c.Healing)
	if len(c.Affected) > 0 {
		fmt.Fprintln(w, "\nTOPIC\tPARTITION\tLEADER\tREPLICAS\tISR\tELR\tSTATE")
	}
	for i, p := range c.Affected {
		if i == shownMax {
			fmt.Fprintf(w, "and %d more, which --json lists\n", len(c.Affected)-i)
			break
		}
		state := strings.Join(p.States, ", ")
		if p.moving() {
			state += fmt.Sprint(" to ", p.target())
		}
		if p.Throttle > 0 {
			state += " at " + base.Size(p.Throttle) + "/s"
		}
		escape.Fprintf(w, "%s\t%d\t%s\t%v\t%v\t%v\t%s\n", p.Topic, p.Partition, known(int64(p.Leader)), p.Replicas, p.ISR, p.ELR, state)
	}
	if len(c.Advice) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(c.Advice, "\n"))
	}
}
