package cli

import (
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/group/reset"
)

// resetFlags are the options of reset-offsets.
type resetFlags struct {
	client                     remote.Flags
	topics                     []string
	allTopics, execute, asJSON bool
	earliest, latest, current  bool
	dryRun, export, share      bool
	datetime, fromFile         string
	backup                     string
	ago                        time.Duration
	shift, offset              int64
	fromMilli                  int64       // The time given by --to-datetime or --by-duration.
	file                       *offsetFile // The content of --from-file.
	target                     string      // The name of the flag that selects the new offsets.
}

// resetRow is the reset of one partition. Before is null if no offset was committed.
type resetRow struct {
	topicPartition
	Before *int64 `json:"before"`
	After  int64  `json:"after"`
	Change *int64 `json:"change"`
	Note   string `json:"note,omitempty"`
}

const noTarget = "choose the new offsets with one of " +
	"--to-earliest, --to-latest, --to-current, --to-offset, --to-datetime, --by-duration, --shift-by, --from-file"

func groupResetCommand(a *base.App) *cobra.Command {
	var f resetFlags
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP",
		Short: "Reset a group's committed offsets; without --execute, only show the plan",
		Long: `Move the committed offsets of a group that has no members. Without --execute nothing changes: the new offsets
are only shown beside the current ones. An offset outside of the log moves to the log's nearer end, and a time after the
last record to its end. A note says so.

In a share group it moves the start offsets: every record from there on is delivered, even one that was accepted before.`,
		Example: `  millrace group reset-offsets billing --topic orders --to-earliest
  millrace group reset-offsets billing --topic orders:0,1 --shift-by -100 --execute`,
		Args: oneGroup,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd, escape.ParseID(args[0])); err != nil {
				return err
			}
			if f.target == "to-datetime" {
				a.WarnOfSeconds(f.target, f.fromMilli)
			}
			return f.client.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				return resetOffsets(ctx, a, adm, escape.ParseID(args[0]), &f)
			})
		},
	}
	f.client.Add(cmd)
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.topics, "topic", "t", nil, "TOPIC, or TOPIC:P,P for some partitions; repeatable")
	flags.BoolVar(&f.allTopics, "all-topics", false, "all partitions for which the group has committed offsets")
	flags.BoolVar(&f.earliest, "to-earliest", false, "to the oldest record")
	flags.BoolVar(&f.latest, "to-latest", false, "to the end")
	flags.BoolVar(&f.current, "to-current", false, "to the committed offset, or to the end if there is none")
	flags.Int64Var(&f.offset, "to-offset", 0, "to this offset")
	flags.StringVar(&f.datetime, "to-datetime", "",
		"to the first record at or after this time: milliseconds since 1970 or ISO 8601, UTC if it has no zone")
	flags.DurationVar(&f.ago, "by-duration", 0, "to the first record that is at most this old")
	flags.Int64Var(&f.shift, "shift-by", 0, "forward by this many records from the committed offset; backward if negative")
	flags.StringVar(&f.fromFile, "from-file", "",
		"to the offsets in this CSV file: rows of [GROUP,]TOPIC,PARTITION,OFFSET, or the columns that a header names")
	flags.StringVar(&f.backup, "translate", "",
		"with --from-file, the file of consume --format json from which a topic was restored: translate its old offsets to the new ones")
	flags.BoolVar(&f.share, "share", false, "if the group does not exist yet, create it as a share group")
	flags.BoolVar(&f.execute, "execute", false, "commit the new offsets")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show the new offsets (the default)")
	flags.BoolVar(&f.export, "export", false, "print the new offsets as CSV for --from-file")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	return cmd
}

func (f *resetFlags) check(cmd *cobra.Command, group string) error {
	targets := []string{"to-earliest", "to-latest", "to-current", "to-offset", "to-datetime", "by-duration", "shift-by", "from-file"}
	for _, name := range targets {
		if !cmd.Flags().Changed(name) {
			continue
		}
		if f.target != "" {
			return base.Usagef("--%s and --%s are two targets: give one", f.target, name)
		}
		f.target = name
	}
	if err := base.RefuseEmpty(cmd, "to-datetime", "from-file", "translate"); err != nil {
		return err
	}
	scoped := len(f.topics) > 0 || f.allTopics
	switch {
	case f.dryRun && f.execute:
		return base.Usagef("give either --dry-run or --execute")
	case f.export && f.asJSON:
		return base.Usagef("give either --export or --json")
	case f.target == "":
		return base.Usagef("%s", noTarget)
	case f.backup != "" && f.target != "from-file":
		return base.Usagef("--translate needs --from-file, with the offsets that were exported before the backup")
	case f.target == "from-file" && scoped:
		return base.Usagef("--from-file names the partitions: leave --topic and --all-topics out")
	case f.target != "from-file" && (len(f.topics) > 0) == f.allTopics:
		return base.Usagef("select the partitions: either --topic TOPIC[:P,P] or --all-topics")
	case f.target == "by-duration" && f.ago < 0:
		return base.Usagef("--by-duration %v must be 0 or more", f.ago)
	case f.target == "by-duration":
		f.fromMilli = time.Now().Add(-f.ago).UnixMilli()
	case f.target == "to-datetime":
		t, err := base.ParseTime(f.datetime)
		if err != nil {
			return base.Usagef("--to-datetime: %w", err)
		}
		f.fromMilli = t.UnixMilli()
	case f.target == "from-file":
		var err error
		f.file, err = readOffsetFile(f.fromFile, group)
		if err == nil && f.backup != "" {
			err = f.file.translate(f.backup)
		}
		return err
	}
	return nil
}

func resetOffsets(ctx context.Context, a *base.App, adm *remote.Session, group string, f *resetFlags) error {
	// A group that does not exist yet may be given offsets. It then starts from them.
	view, err := viewGroup(ctx, adm, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	if backup := f.export && f.target == "to-current" && !f.execute; len(view.Members) > 0 && !backup {
		return explainGroup(group, kerr.NonEmptyGroup)
	}
	if f.share && err == nil && view.Type != typeShare {
		return fmt.Errorf("group %s is a %s group: leave --share out", view.Group, view.Type)
	}
	fetch, commit := adm.FetchOffsets, adm.CommitAllOffsets
	if f.share || view.Type == typeShare {
		fetch = func(ctx context.Context, group string) (kadm.OffsetResponses, error) {
			return startOffsets(ctx, adm, group)
		}
		commit = func(ctx context.Context, group string, offsets kadm.Offsets) error {
			return setStartOffsets(ctx, adm, group, offsets)
		}
	}
	commits, err := fetch(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return explainGroup(group, err)
	}
	rows, err := f.plan(ctx, adm, group, commits)
	if err != nil {
		return err
	}
	if f.file != nil && f.file.others > 0 {
		fmt.Fprintf(a.Err, "skipped %s of other groups\n", base.Count(int64(f.file.others), "row"))
	}
	if f.execute && len(rows) > 0 {
		offsets := kadm.Offsets{}
		for _, r := range rows {
			offsets.Add(kadm.Offset{Topic: r.Topic, Partition: r.Partition, At: r.After, LeaderEpoch: -1})
		}
		if err := commit(ctx, group, offsets); err != nil {
			return explainGroup(group, err)
		}
	}
	if f.export {
		for _, r := range rows {
			if r.Note != "" { // The file has no column for it.
				escape.Fprintf(a.Err, "%s:%d gets offset %d: %s\n", r.Topic, r.Partition, r.After, r.Note)
			}
		}
		return writeOffsetFile(a.Out, rows)
	}
	if f.asJSON {
		return a.PrintJSON(map[string]any{"group": escape.ID(group), "executed": f.execute, "partitions": rows})
	}
	if err := a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tBEFORE\tAFTER\tCHANGE\tNOTE")
		for _, r := range rows {
			escape.Fprintf(w, "%s\t%d\t%s\t%d\t%s\t%s\n", r.Topic, r.Partition, number(r.Before), r.After, number(r.Change), r.Note)
		}
	}); err != nil {
		return err
	}
	if !f.execute {
		fmt.Fprintln(a.Err, "nothing was changed: add --execute to commit these offsets")
	}
	return nil
}

// plan computes the new offset of each partition.
func (f *resetFlags) plan(ctx context.Context, adm *remote.Session, group string, commits kadm.OffsetResponses) ([]resetRow, error) {
	set, err := f.scope(ctx, adm, group, commits)
	if err != nil || len(set) == 0 {
		return []resetRow{}, err
	}
	low, err := allOffsets(ctx, adm, offsetQuery{at: logStart}, set)
	if err != nil {
		return nil, err
	}
	high, err := allOffsets(ctx, adm, offsetQuery{at: logEnd}, set)
	if err != nil {
		return nil, err
	}
	var timed map[topicPartition]kadm.ListedOffset
	if f.target == "to-datetime" || f.target == "by-duration" {
		timed, err = allOffsets(ctx, adm, offsetQuery{at: max(f.fromMilli, 0)}, set)
		if err != nil {
			return nil, err
		}
	}
	rows := []resetRow{}
	for _, tp := range partitionsOf(set) {
		row := resetRow{topicPartition: tp}
		if c, ok := commits.Lookup(tp.Topic, tp.Partition); ok && c.Err == nil && c.At >= 0 {
			row.Before = &c.At
		} else if c.Err != nil && (f.target == "to-current" || f.target == "shift-by") {
			return nil, explainGroup(group, fmt.Errorf("offset of topic %s partition %d: %w", tp.Topic, tp.Partition, c.Err))
		}
		log := reset.Log{Start: low[tp].Offset, HighWatermark: high[tp].Offset, AtTime: -1}
		if f.backup != "" && log.HighWatermark < f.file.saved[tp] {
			return nil, fmt.Errorf("%s has %s of %s:%d, but that partition ends at offset %d: restore all records first",
				f.backup, base.Count(f.file.saved[tp], "record"), tp.Topic, tp.Partition, log.HighWatermark)
		}
		if at, ok := timed[tp]; ok && at.Err == nil {
			log.AtTime = at.Offset
		}
		target := f.targetOf(tp)
		move, err := target.Apply(row.Before, log)
		if err != nil {
			return nil, fmt.Errorf("cannot shift %s:%d, where group %s has no committed offset: name the other partitions, as in "+
				"--topic %[1]s:0,1, or give --to-earliest, --to-latest or --to-offset", tp.Topic, tp.Partition, escape.Label(group))
		}
		row.After = move.Offset
		row.Note = target.Note(move, log)
		if row.Note == "" && f.backup != "" && log.HighWatermark > f.file.saved[tp] {
			row.Note = "it has more records than the backup; if any precede the restored ones, the group reads some twice"
		}
		if row.Before != nil {
			change := row.After - *row.Before
			row.Change = &change
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// scope returns the partitions that the flags select.
func (f *resetFlags) scope(ctx context.Context, adm *remote.Session, group string, commits kadm.OffsetResponses) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	switch {
	case f.target == "from-file":
		return f.file.partitions(ctx, adm)
	case f.allTopics:
		commits.Each(func(o kadm.OffsetResponse) { set.Add(o.Topic, o.Partition) })
	default:
		wanted, err := parseGroupTopics(f.topics)
		if err != nil {
			return nil, err
		}
		return groupPartitions(ctx, adm, wanted)
	}
	return set, nil
}

// targetOf returns the reset that the flags request for a partition.
func (f *resetFlags) targetOf(tp topicPartition) reset.Target {
	switch f.target {
	case "to-earliest":
		return reset.Target{Kind: reset.Earliest}
	case "to-current":
		return reset.Target{Kind: reset.Current}
	case "to-offset":
		return reset.Target{Kind: reset.Offset, Value: f.offset}
	case "from-file":
		return reset.Target{Kind: reset.Offset, Value: f.file.offsets[tp].offset}
	case "shift-by":
		return reset.Target{Kind: reset.Shift, Value: f.shift}
	case "to-datetime", "by-duration":
		return reset.Target{Kind: reset.Time, Value: f.fromMilli}
	}
	return reset.Target{Kind: reset.Latest}
}
