package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/mirror"
	"millrace/mirror/verify"
)

type mirrorStatusFlags struct {
	cmd                   *cobra.Command
	admin                 remote.AdminClient
	verify, check, asJSON bool
	sourceConfig          string
}

// mirrorReport is the output of `mirror status --json`.
type mirrorReport struct {
	admin.MirrorStatus
	Verified   *verify.Result `json:"verified,omitempty"`
	Difference string         `json:"difference,omitempty"`
}

func mirrorStatusCommand(a *base.App) *cobra.Command {
	var f mirrorStatusFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show progress, lag and faults, or compare every record",
		Long: `Show the progress, the lag, the time left and any faults. Counts are in offsets.

--verify reads both clusters as a client and compares every record that both have by now (of a compacted topic, the last
value of each key), the configs and the committed offsets. It names the first difference and then exits with 1. It
reads this cluster at --broker, or else at the client config's bootstrap.servers or the node's first listener.`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !f.verify && f.sourceConfig != "" {
				return base.Usagef("--source-config is for --verify")
			}
			f.admin.FallsBack = f.verify // With --verify, --broker may name only the listener at which the records are read.
			ctx, stop := base.Interruptible(cmd.Context())
			defer stop()
			if err := f.admin.Prepare(cmd, a.Environ); err != nil {
				return err
			}
			return mirrorStatus(ctx, a, &f)
		},
	}
	f.cmd = cmd
	f.admin.AddFlags(cmd, remote.AdminTimeout)
	flags := cmd.Flags()
	flags.BoolVar(&f.verify, "verify", false, "compare records, configs and committed offsets with the source's")
	flags.BoolVar(&f.check, "check", false,
		"exit with 1 if there is no mirror, or a fault such as a stopped or skipped topic or a stray write")
	flags.StringVar(&f.sourceConfig, "source-config", "", "`FILE` of Kafka client properties with which --verify reads the source")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	return cmd
}

func mirrorStatus(ctx context.Context, a *base.App, f *mirrorStatusFlags) error {
	var report mirrorReport
	err := f.admin.Ask(ctx, "mirror", &report.MirrorStatus)
	if err == nil && !f.asJSON {
		err = printMirrorStatus(a, report.Status)
	}
	if err != nil {
		return err
	}
	if f.verify {
		var result verify.Result
		result, err = f.compare(ctx, report.MirrorStatus)
		if err != nil {
			report.Difference, err = err.Error(), fmt.Errorf("not verified: %w", err)
		} else {
			report.Verified = &result
		}
		if err == nil && !f.asJSON {
			_, err = fmt.Fprintf(a.Out, "verified: %s in %s, their configs and %s are the source's\n",
				base.Count(result.Records, "record"), base.Count(int64(result.Topics), "topic"),
				base.Count(int64(result.Offsets), "committed offset"))
			if left := len(report.Topics) - result.Topics; left > 0 {
				fmt.Fprintf(a.Out, "left out: %s, promoted by force or since deleted on the source\n", base.Count(int64(left), "topic"))
			}
		}
	}
	if f.asJSON {
		err = cmp.Or(a.PrintJSON(report), err)
	}
	if err == nil && f.check && (len(report.Faults)+len(report.Skipped) > 0 || report.State == "none") {
		return base.ErrQuiet
	}
	return err
}

func percentCopied(p mirror.Progress) string {
	if p.Lag == 0 {
		return "100%"
	}
	return fmt.Sprintf("%.1f%%", math.Floor(1000*float64(p.Copied)/float64(p.Copied+p.Lag))/10)
}

func mirrorSummary(s mirror.Status) string {
	rate := base.Size(int64(s.BytesPerSecond)) + "/s"
	if s.Throttle > 0 {
		rate += " of at most " + base.Size(s.Throttle) + "/s"
	}
	switch {
	case s.Unknown > 0:
		return fmt.Sprintf("the lag of %s is not known; %s", base.Count(int64(s.Unknown), "partition"), rate)
	case s.Lag == 0:
		return "no lag; " + rate
	case s.SecondsLeft == nil:
		return fmt.Sprintf("%s copied, lag %d, not shrinking; %s", percentCopied(s.Progress), s.Lag, rate)
	}
	left := time.Duration(min(math.Ceil(*s.SecondsLeft), 1e9)) * time.Second
	return fmt.Sprintf("%s copied, lag %d, about %v left; %s", percentCopied(s.Progress), s.Lag, left, rate)
}

func printMirrorStatus(a *base.App, s mirror.Status) error {
	if s.State == "none" {
		_, err := fmt.Fprintln(a.Out, "there is no mirror; `millrace mirror start HOST:PORT` starts one")
		return err
	}
	escape.Fprintf(a.Out, "mirror of cluster %s at %s: %s\n", s.ClusterID, strings.Join(s.Addresses, ","), s.State)
	if s.Filter+s.Exclude != "" {
		escape.Fprintf(a.Out, "--topics %s --exclude %s\n", escape.Word(cmp.Or(s.Filter, ".*")), cmp.Or(escape.Word(s.Exclude), "''"))
	}
	if s.State == "active" {
		fmt.Fprintf(a.Out,
			"%s\nconfigs, and offsets of %s, as of %.0f s ago\n", mirrorSummary(s), base.Count(int64(s.Groups), "group"), s.SyncAgeSeconds)
	}
	_, err := fmt.Fprint(a.Out, "\n", mirrorTable(s.Topics))
	printUndo(a.Out, "was", s.Undo)
	printMirrorNotes(a, s.Skipped, s.Notes)
	for _, n := range s.Faults {
		escape.Fprintf(a.Out, "FAULT: %s\n", noteText(n))
	}
	return err
}

// topicWidthMax is the longest name that widens the table. A longer one shifts only its own row.
const topicWidthMax = 60

func mirrorTable(topics []mirror.TopicStatus) string {
	var columns, table strings.Builder
	w, names, width := tabwriter.NewWriter(&columns, 0, 0, 2, ' ', 0), []string{"TOPIC"}, len("TOPIC")
	fmt.Fprintln(w, "STATE\tPARTITIONS\tCOPIED\tLAG\tPROGRESS")
	for _, t := range topics {
		state, copied, lag, progress := t.State, "-", "-", "-"
		if t.State != cluster.MirrorPromoted.String() {
			copied = fmt.Sprint(t.Copied)
		}
		if t.State == cluster.MirrorFollowing.String() && t.Unknown == 0 {
			lag, progress = fmt.Sprint(t.Lag), percentCopied(t.Progress)
		}
		if t.Fenced {
			state += ", source was fenced"
		}
		escape.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", state, t.Partitions, copied, lag, progress)
		names = append(names, t.Name)
		if len(t.Name) <= topicWidthMax {
			width = max(width, len(t.Name))
		}
	}
	_ = w.Flush() // into memory
	for i, row := range slices.Collect(strings.Lines(columns.String())) {
		escape.Fprintf(&table, "%s", names[i]+strings.Repeat(" ", max(width-len(names[i]), 0)+2))
		table.WriteString(row)
	}
	return table.String()
}

// compare connects to both clusters and verifies.
func (f *mirrorStatusFlags) compare(ctx context.Context, s admin.MirrorStatus) (result verify.Result, _ error) {
	if s.State == "none" {
		return result, errors.New("there is no mirror")
	}
	if s.ConfigFile != "" && f.sourceConfig == "" {
		return result, fmt.Errorf("the source needs a client config: give --source-config FILE, such as the nodes' %s", s.ConfigFile)
	}
	origin := &remote.Flags{Brokers: s.Addresses, ConfigFile: f.sourceConfig, Timeout: f.admin.Timeout, Foreign: true}
	source, err := clientOfCluster(ctx, origin, s.ClusterID)
	if err != nil {
		return result, fmt.Errorf("the source: %w", err)
	}
	defer source.Close()
	local := &remote.Flags{Brokers: []string{s.LocalBroker}, ConfigFile: f.admin.ConfigFile, Timeout: f.admin.Timeout}
	if len(f.admin.Brokers) > 0 {
		local.Brokers, local.Cmd = f.admin.Brokers, f.cmd
	}
	copied, err := clientOfCluster(ctx, local, s.LocalClusterID)
	if err != nil {
		return result, err
	}
	defer copied.Close()
	var topics []verify.Topic
	for _, t := range s.Topics {
		if t.Ends == nil || t.Reason == "" { // a topic promoted by force is not expected to match
			topics = append(topics, verify.Topic{Name: t.Name, Ends: t.Ends})
		}
	}
	return verify.Compare(ctx, source, copied, topics)
}

// clientOfCluster connects and checks the cluster id, since comparing a cluster with itself would always pass.
func clientOfCluster(ctx context.Context, f *remote.Flags, id string) (*kgo.Client, error) {
	client, err := f.Consumer(ctx, kgo.MetadataMinAge(250*time.Millisecond))
	if err != nil {
		return nil, err
	}
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, client)
	if err == nil && (metadata.ClusterID == nil || *metadata.ClusterID != id) {
		err = fmt.Errorf("%s does not belong to cluster %s", strings.Join(f.Brokers, ","), id)
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}
