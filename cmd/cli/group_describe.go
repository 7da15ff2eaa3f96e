package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/group/progress"
)

// groupLagRow is a group's progress in one partition. An unknown offset is null.
type groupLagRow struct {
	topicPartition
	Current    *int64 `json:"current_offset"`
	End        *int64 `json:"log_end_offset"`
	Lag        *int64 `json:"lag"`
	MemberID   string `json:"member_id,omitempty"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id,omitempty"`
	Host       string `json:"host,omitempty"`
	// LastStable and HeldBy are set if an open transaction blocks read_committed consumers.
	LastStable *int64           `json:"last_stable_offset,omitempty"`
	HeldBy     *openTransaction `json:"held_by,omitempty"`
	// Queue is set for share groups. Current is then the start offset, and the member is the one that holds the record at that
	// offset.
	Queue *queueDetails `json:"queue,omitempty"`
	progress.Status

	fault error // why a share group's offsets are not known
	start int64 // The log start offset, if the partition has a verdict.
}

// neverReadRow is a partition in which a stopped group has records to read, but no offset.
type neverReadRow struct {
	topicPartition
	End     int64 `json:"log_end_offset"`
	Records int64 `json:"records"`
	progress.Status
}

type groupDescription struct {
	groupView
	progress.Status
	Summary    string        `json:"summary,omitempty"`
	Advice     string        `json:"advice,omitempty"`
	Partitions []groupLagRow `json:"partitions"`
	// WithoutOffset is a list of its own, since scripts take Partitions for those that the group reads.
	WithoutOffset []neverReadRow `json:"without_offset,omitempty"`
}

// tableRows returns the partitions of both lists, in order.
func (d *groupDescription) tableRows() []groupLagRow {
	rows := slices.Clone(d.Partitions)
	for _, r := range d.WithoutOffset {
		rows = append(rows, groupLagRow{topicPartition: r.topicPartition, End: &r.End, Lag: &r.Records, Status: r.Status})
	}
	slices.SortFunc(rows, func(a, b groupLagRow) int { return comparePartitions(a.topicPartition, b.topicPartition) })
	return rows
}

func groupDescribeCommand(a *base.App) *cobra.Command {
	var (
		flags          remote.Flags
		members, state bool
		all, asJSON    bool
	)
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show groups: verdicts, offsets and lag, members, state",
		Long: `Show groups: verdicts, offsets and lag, members, state.

A verdict in capitals needs attention. BEHIND is the age of the oldest unread record, and EXPIRES the time until retention deletes
unread records at the present rates.

For a share group, START is the oldest unfinished record and LAG counts the unfinished ones. Of these, LOCKED are held by a
member, RETRYING were released or timed out, and DEAD-LETTERS wait to be written to the dead-letter topic. DELIVERIES and HOLDER
describe the record at START.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := checkDescribed(cmd, names, all); err != nil {
				return err
			}
			if members && state {
				return base.Usagef("--members and --state are different views: give one")
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				if all {
					listed, err := adm.ListGroups(ctx)
					if err := remote.TolerateSilent(a, err); err != nil {
						return err
					}
					for _, id := range listed.Groups() {
						names = append(names, escape.ID(id))
					}
				}
				descriptions, failed := []groupDescription{}, false
				for _, name := range names {
					d, err := describeGroup(ctx, adm, escape.ParseID(name))
					if all && errors.Is(err, kerr.GroupIDNotFound) {
						continue // It was deleted meanwhile.
					} else if err != nil {
						failed = true
						base.PrintError(a.Err, err)
						continue
					}
					d.addVerdicts(ctx, adm, escape.ParseID(name))
					descriptions = append(descriptions, d)
				}
				var err error
				switch {
				case asJSON:
					err = a.PrintJSON(descriptions)
				case len(descriptions) == 0:
				case members || state:
					err = a.Table(func(w *tabwriter.Writer) { writeGroups(w, descriptions, members, state) })
				default:
					err = printGroupOffsets(a, &flags, descriptions)
				}
				for _, d := range descriptions {
					if d.Obstacle != "" && !asJSON {
						escape.Fprintf(a.Err, "millrace: group %s is %s: %s\n", d.Group, d.State, d.Obstacle)
					}
					if !asJSON {
						printVerdict(a, &flags, &d)
					}
				}
				if err == nil && failed {
					err = base.ErrQuiet
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&all, "all-groups", false, "describe every group")
	cmd.Flags().BoolVar(&members, "members", false, "show the members and their partitions")
	cmd.Flags().BoolVar(&state, "state", false, "show coordinator, assignor, state, epoch and number of members")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, with all of the views")
	return cmd
}

// checkDescribed validates the choice of groups.
func checkDescribed(cmd *cobra.Command, names []string, all bool) error {
	switch {
	case !all:
		return someGroups(cmd, names)
	case len(names) > 0:
		return base.Usagef("--all-groups describes every group: leave out %q", names[0])
	}
	return nil
}

func describeGroup(ctx context.Context, adm *remote.Session, name string) (groupDescription, error) {
	view, err := viewGroup(ctx, adm, name)
	if err != nil {
		return groupDescription{}, err
	}
	if view.Type == typeShare {
		return describeShareGroup(ctx, adm, name, view)
	}
	d := groupDescription{groupView: view, Partitions: []groupLagRow{}}
	commits, err := adm.FetchOffsets(ctx, name)
	if err != nil {
		return d, explainGroup(name, err)
	}
	var fault error
	commits.Each(func(o kadm.OffsetResponse) {
		if o.Err != nil && fault == nil {
			fault = fmt.Errorf("offset of topic %s partition %d: %w", o.Topic, o.Partition, o.Err)
		}
	})
	if fault != nil {
		return d, explainGroup(name, fault)
	}
	owners, set := map[topicPartition]groupMember{}, kadm.TopicsSet{}
	for _, m := range view.Members {
		for _, tp := range m.Assigned {
			owners[tp] = m
			set.Add(tp.Topic, tp.Partition)
		}
	}
	commits.Each(func(o kadm.OffsetResponse) { set.Add(o.Topic, o.Partition) })
	ends, err := knownOffsets(ctx, adm, offsetQuery{at: logEnd}, set)
	if err != nil {
		return d, explainGroup(name, err)
	}
	stable, open := holdingUp(ctx, adm, set, ends)
	for _, tp := range partitionsOf(set) {
		m := owners[tp]
		row := groupLagRow{topicPartition: tp, MemberID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.Host}
		if end, ok := ends[tp]; ok && end.Err == nil {
			row.End = &end.Offset
		}
		if offset, ok := stable[tp]; ok {
			row.LastStable = &offset
		}
		if len(open) > 0 && open[0].topicPartition == tp {
			row.HeldBy, open = &open[0], open[1:]
		}
		if c, ok := commits.Lookup(tp.Topic, tp.Partition); ok && c.Err == nil && c.At >= 0 {
			row.Current = &c.At
			if row.End != nil {
				lag := max(0, *row.End-c.At)
				row.Lag = &lag
			}
		}
		d.Partitions = append(d.Partitions, row)
	}
	return d, nil
}

// printGroupOffsets prints the groups' offsets, with a separate table for share groups.
func printGroupOffsets(a *base.App, f *remote.Flags, groups []groupDescription) error {
	var shares, others []groupDescription
	for _, g := range groups {
		if g.Type == typeShare {
			shares = append(shares, g)
		} else {
			others = append(others, g)
		}
	}
	err := a.Table(func(w *tabwriter.Writer) {
		if len(others) > 0 {
			writeGroups(w, others, false, false)
		}
		if len(others) > 0 && len(shares) > 0 {
			fmt.Fprintln(w)
		}
		if len(shares) > 0 {
			writeQueues(w, shares)
		}
	})
	printGroupHoldUps(a, f, others)
	printQueueNotes(a, shares)
	return err
}

func printGroupHoldUps(a *base.App, f *remote.Flags, groups []groupDescription) {
	var open []openTransaction
	for _, g := range groups {
		for _, r := range g.Partitions {
			if r.HeldBy != nil {
				open = append(open, *r.HeldBy)
			}
		}
	}
	printHoldUps(a, f, firstOfEachPartition(open))
}

func writeGroups(w *tabwriter.Writer, groups []groupDescription, members, state bool) {
	tasks := slices.ContainsFunc(groups, func(g groupDescription) bool { return g.Type == typeStreams })
	switch {
	case members && tasks:
		fmt.Fprintln(w, "GROUP\tMEMBER\tINSTANCE\tCLIENT\tHOST\tEPOCH\tPARTITIONS\tASSIGNED\tPROCESS\tACTIVE\tSTANDBY")
	case members:
		fmt.Fprintln(w, "GROUP\tMEMBER\tINSTANCE\tCLIENT\tHOST\tEPOCH\tPARTITIONS\tASSIGNED")
	case state:
		fmt.Fprintln(w, "GROUP\tCOORDINATOR\tTYPE\tASSIGNOR\tSTATE\tEPOCH\tMEMBERS")
	default:
		fmt.Fprintln(w, "GROUP\tTOPIC\tPARTITION\tCURRENT\tEND\tLAG\tMEMBER\tINSTANCE\tCLIENT\tHOST\tVERDICT\tBEHIND\tEXPIRES")
	}
	for _, g := range groups {
		switch {
		case members:
			for _, m := range g.Members {
				assigned := ""
				for i, tp := range m.Assigned {
					if i > 0 {
						assigned += ","
					}
					assigned += fmt.Sprintf("%s:%d", tp.Topic, tp.Partition)
				}
				escape.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%d\t%s",
					g.Group, m.ID, base.Dash(m.InstanceID), base.Dash(m.ClientID), base.Dash(m.Host), number(m.Epoch), len(m.Assigned),
					base.Dash(assigned))
				if process, active, standby := m.Streams.cells(); tasks {
					escape.Fprintf(w, "\t%s\t%s\t%s", process, active, standby)
				}
				fmt.Fprintln(w)
			}
		case state:
			escape.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%d\n",
				g.Group, g.Coordinator, g.Type, base.Dash(g.Assignor), g.State, number(g.Epoch), len(g.Members))
		default:
			for _, r := range g.tableRows() {
				escape.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
					g.Group, r.Topic, r.Partition, number(r.Current), number(r.End), number(r.Lag),
					base.Dash(r.MemberID), base.Dash(r.InstanceID), base.Dash(r.ClientID), base.Dash(r.Host),
					verdictCell(&r.Status), r.Behind(), expiryCell(&r.Status))
			}
		}
	}
}

// number formats *n, or returns "-" if n is nil.
func number[T int32 | int64](n *T) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(int64(*n), 10)
}
