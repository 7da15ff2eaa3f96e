package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/group/progress"
	"millrace/kafka/groupapi"
)

const (
	// verdictsInRequest is how many groups one request asks about.
	verdictsInRequest = 1000
	// stuckShownMax limits the partitions of one group for which commands are printed.
	stuckShownMax = 3
)

// fetchVerdicts asks a coordinator for the reports of its groups, by id. It leaves out the groups that have none, which are all on
// Apache Kafka. A verdict only adds to what a command shows, so a failure to get one is no error.
func fetchVerdicts(ctx context.Context, adm *remote.Session, coordinator int32, ids []string, detailed bool) map[string]progress.Report {
	reports := map[string]progress.Report{}
	for some := range slices.Chunk(ids, verdictsInRequest) {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.Topics = some[0], []kmsg.OffsetFetchRequestTopic{} // For a broker that lacks version 8.
		for _, id := range some {
			g := kmsg.NewOffsetFetchRequestGroup()
			g.Group, g.Topics = id, []kmsg.OffsetFetchRequestGroupTopic{} // An empty list asks for no offsets.
			groupapi.AskProgress(&g, detailed)
			req.Groups = append(req.Groups, g)
		}

		resp, err := req.RequestWith(ctx, adm.Raw.Broker(int(coordinator)))
		if err != nil {
			break
		}
		for i := range resp.Groups {
			if r, ok := groupapi.Progress(&resp.Groups[i]); ok {
				reports[resp.Groups[i].Group] = r
			}
		}
	}
	return reports
}

// addVerdicts gives a group and its partitions their verdicts.
func (d *groupDescription) addVerdicts(ctx context.Context, adm *remote.Session, id string) {
	r, ok := fetchVerdicts(ctx, adm, d.Coordinator, []string{id}, true /* detailed */)[id]
	if !ok {
		r.Status = progress.Unjudged()
	}
	d.Status, d.Summary, d.Advice = r.Status, r.Summary, r.Advice

	judged := make(map[topicPartition]*progress.Partition, len(r.Partitions))
	for i := range r.Partitions {
		p := &r.Partitions[i]
		judged[topicPartition{p.Topic, p.Partition}] = p
	}
	for i := range d.Partitions {
		row := &d.Partitions[i]
		row.Status = progress.Unjudged()
		if p := judged[row.topicPartition]; p != nil {
			row.Status, row.start = p.Status, p.Start
		}
		delete(judged, row.topicPartition)
	}

	// A partition with neither a member nor a commit is known only from its verdict.
	for tp, p := range judged {
		end := p.Start + p.Lag
		switch {
		case p.NeverRead():
			d.WithoutOffset = append(d.WithoutOffset, neverReadRow{topicPartition: tp, End: end, Records: p.Lag, Status: p.Status})
		case p.Cause == progress.Unassigned && p.Offset < 0:
			d.Partitions = append(d.Partitions, groupLagRow{topicPartition: tp, End: &end, Status: p.Status, start: p.Start})
		}
	}
	slices.SortFunc(d.Partitions, func(a, b groupLagRow) int { return comparePartitions(a.topicPartition, b.topicPartition) })
	slices.SortFunc(d.WithoutOffset, func(a, b neverReadRow) int { return comparePartitions(a.topicPartition, b.topicPartition) })
}

// verdictCell is a verdict for a table. Those that need attention are in capitals.
func verdictCell(s *progress.Status) string {
	if s.Trouble {
		return strings.ToUpper(s.Verdict.Words())
	}
	return s.Verdict.Words()
}

// expiryCell is the time until retention deletes unread records, for a table. Without a verdict, that has not been examined.
func expiryCell(s *progress.Status) string {
	switch {
	case s.ExpiresInSeconds != nil:
		return progress.Span(*s.ExpiresInSeconds)
	case s.Verdict == progress.Unknown:
		return "unknown"
	}
	return "-"
}

// printVerdict explains a verdict that the table does not say enough about.
func printVerdict(a *base.App, f *remote.Flags, d *groupDescription) {
	switch {
	case d.Trouble, d.Verdict == progress.CatchingUp, d.Verdict == progress.Rebalancing, d.Skipped > 0,
		d.Cause == progress.Overdue, d.Cause == progress.NoCommit, d.Cause == progress.Unassigned:
		escape.Fprintf(a.Err, "millrace: group %s %s\n", d.Group, strings.TrimSpace(d.Summary+" "+d.Advice))
	case strings.HasSuffix(d.State, "Rebalance"):
		escape.Fprintf(a.Err, "millrace: group %s is rebalancing (%s), and shows no assignments until that ends\n", d.Group, d.State)
	}

	printResetCommand(a, f, d)
	shown := 0
	for _, r := range d.Partitions {
		deleted := r.Current != nil && *r.Current+1 < r.start // The record at the log start is not the one that has failed.
		if r.Verdict != progress.Stuck || (r.Cause != "" && r.Cause != progress.Restarts) || d.Type == typeShare || deleted {
			continue
		}
		if shown == stuckShownMax {
			fmt.Fprintln(a.Err, "\nThe same commands serve for the other stuck partitions, with their numbers and offsets.")
			return
		}
		printPoisonCommands(a, f, d.Group, &r)
		shown++
	}
}

// printResetCommand prints the command that mends the offsets which lie beyond the ends of their logs, if there are any.
func printResetCommand(a *base.App, f *remote.Flags, d *groupDescription) {
	scope, topic := "", ""
	for _, r := range d.Partitions {
		switch {
		case r.Cause != progress.BeyondEnd:
		case r.Topic == topic:
			scope += fmt.Sprintf(",%d", r.Partition)
		default:
			topic = r.Topic
			scope += fmt.Sprintf(" --topic %s:%d", escape.Word(topic), r.Partition)
		}
	}
	if scope != "" {
		fmt.Fprintf(a.Err, "\nWith its consumers stopped, this makes the group read those partitions from their start:\n  %s\n",
			withOperand("millrace group reset-offsets", d.Group, scope[1:]+" --to-earliest --execute"+accessFlags(f)))
	}
}

// printPoisonCommands prints the steps of docs/poison-records.md for a stuck partition.
func printPoisonCommands(a *base.App, f *remote.Flags, group string, r *groupLagRow) {
	from := r.start
	if r.Current != nil {
		from = max(from, *r.Current)
	}
	topic, access := escape.Word(r.Topic), accessFlags(f)
	save := withOperand("millrace consume", r.Topic,
		fmt.Sprintf("--partition %d --from %d --count 500 --format json%s", r.Partition, from, access))
	skip := withOperand("millrace group reset-offsets", group,
		fmt.Sprintf("--topic %s:%d --to-offset %d --execute%s", topic, r.Partition, from+1, access))

	fmt.Fprintf(a.Err, "\nIf a record of %s:%d keeps failing, stop the group's consumers, and save the records from its offset on:\n",
		topic, r.Partition)
	fmt.Fprintf(a.Err, "  %s > stuck-%s-%d.json\n", save, topic, r.Partition)
	fmt.Fprintf(a.Err, "The record may be later than %d, since consumers commit whole batches. If it is that one, this skips it:\n", from)
	fmt.Fprintf(a.Err, "  %s\n", skip)
}

// withOperand returns a command for a shell. A name that would be taken for a flag comes last, after "--".
func withOperand(command, name, flags string) string {
	if strings.HasPrefix(name, "-") {
		return command + " " + flags + " -- " + escape.Word(name)
	}
	return command + " " + escape.Word(name) + " " + flags
}

// accessFlags returns the flags by which a printed command reaches the same cluster.
func accessFlags(f *remote.Flags) (flags string) {
	if f.Given("broker") {
		flags += " --broker " + escape.Word(strings.Join(f.Brokers, ","))
	}
	if f.Given("client-config") {
		flags += " --client-config " + escape.Word(f.ConfigFile)
	} else if f.DataDir != "" {
		flags += " --client-config FILE"
	}
	return flags
}
