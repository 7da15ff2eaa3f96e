package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// hangingRow is a hanging transaction with the command that ends it.
type hangingRow struct {
	openTransaction
	Command string `json:"command"`
}

func findHangingCommand(a *base.App) *cobra.Command {
	var (
		flags      remote.Flags
		partitions []int32
		asJSON     bool
	)
	cmd := &cobra.Command{
		Use:   "find-hanging [TOPIC...]",
		Short: "Find transactions that a partition has open and the coordinator does not",
		Long: `Find transactions that a partition has open and the coordinator does not, in all topics or in those named, and print
the command that ends each. Live transactions are not listed, however old: see "transaction list --older-than".

The exit code is 1 if one is found or a partition could not be checked. It needs READ on the topics and DESCRIBE on all
transactional ids.`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(partitions) > 0 && len(names) != 1 {
				return base.Usagef("--partition needs one topic: %s TOPIC --partition N", cmd.CommandPath())
			}
			if err := checkPartitions(partitions); err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				set, err := topicPartitions(ctx, adm, names, partitions)
				if err != nil {
					return err
				}
				scan, err := openTransactions(ctx, adm, set)
				if err != nil {
					return err
				}
				rows := []hangingRow{}
				for _, o := range scan.open {
					if o.Hanging {
						rows = append(rows, hangingRow{o, abortCommand(&flags, o)})
					}
				}
				if asJSON {
					err = a.PrintJSON(rows)
				} else {
					err = printHanging(a, rows, len(partitionsOf(set))-len(scan.unread))
				}
				err = cmp.Or(err, scan.fault())
				if err == nil && len(rows) > 0 {
					return base.ErrQuiet
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "partition to check; all if not given; repeatable")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func printHanging(a *base.App, rows []hangingRow, checked int) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintf(a.Out, "no hanging transaction in %s\n", base.Count(int64(checked), "partition"))
		return err
	}
	return a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tSTART-OFFSET\tPRODUCER\tEPOCH\tLAST-RECORD\tTRANSACTIONAL-ID\tSTATE")
		for _, r := range rows {
			t, last := cmp.Or(r.Transaction, &transactionView{}), "-"
			if r.LastTimestamp >= 0 {
				last = time.UnixMilli(r.LastTimestamp).UTC().Format(time.RFC3339)
			}
			escape.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%s\t%s\t%s\n",
				r.Topic, r.Partition, r.StartOffset, r.ProducerID, r.ProducerEpoch, last, base.Dash(t.ID), base.Dash(t.State))
		}
		fmt.Fprintln(w, "\nA millrace broker ends these by itself within about two minutes, and keeps a commit that it still knows of.")
		fmt.Fprintln(w, "To abort at once, which hides their records from read_committed consumers for good:")
		for _, r := range rows {
			fmt.Fprintf(w, "  %s\n", escape.Line(r.Command))
		}
	})
}

// abortCommand returns the command line that ends a transaction, on the cluster that this command talks to.
func abortCommand(f *remote.Flags, o openTransaction) string {
	line := "millrace transaction abort "
	if o.Hanging {
		line += fmt.Sprintf("--topic %s --partition %d --start-offset %d", escape.Word(o.Topic), o.Partition, o.StartOffset)
	} else {
		line += "--transactional-id " + escape.Word(o.Transaction.ID)
	}
	return line + accessFlags(f)
}

// holdUp is one transaction with the partitions that it holds up.
type holdUp struct {
	openTransaction // As seen in the first of the partitions.
	partitions      []topicPartition
}

// holdUps groups the partitions of each live transaction. A hanging transaction gets one entry per partition, since it is
// aborted in each separately.
func holdUps(open []openTransaction) (list []holdUp) {
	live := map[int64]int{}
	for _, o := range open {
		if i, ok := live[o.ProducerID]; ok && o.live() {
			list[i].partitions = append(list[i].partitions, o.topicPartition)
			continue
		}
		if o.live() {
			live[o.ProducerID] = len(list)
		}
		list = append(list, holdUp{o, []topicPartition{o.topicPartition}})
	}
	return list
}

// olderThan reports whether the transaction is not live, or has been open for longer than age.
func (h *holdUp) olderThan(age time.Duration) bool {
	return !h.live() || *h.Transaction.AgeMillis > age.Milliseconds()
}

// words returns a description of the transaction, and the command that ends or diagnoses it.
func (h *holdUp) words(f *remote.Flags) (what, wayOut string) {
	t := h.Transaction
	switch {
	case h.Hanging:
		what = fmt.Sprintf("a hanging transaction of producer %d from offset %d, which the broker should end within two minutes",
			h.ProducerID, h.StartOffset)
		return what, abortCommand(f, h.openTransaction)
	case !h.live():
		return fmt.Sprintf("an open transaction from offset %d", h.StartOffset), "millrace transaction find-hanging"
	case t.ending():
		what = fmt.Sprintf("transaction %s, begun %s ago, whose end waits for a partition to accept writes", t.ID, millisText(t.AgeMillis))
		return what, "millrace cluster status"
	}
	timeout := int64(t.TimeoutMillis)
	what = fmt.Sprintf("transaction %s, open for %s of its timeout of %s", t.ID, millisText(t.AgeMillis), millisText(&timeout))
	return what, abortCommand(f, h.openTransaction)
}

// holdingUp finds the partitions whose last stable offset is below their offset in ends. For each it returns the last stable
// offset and the oldest open transaction, in as much detail as this user may see.
func holdingUp(
	ctx context.Context, s *remote.Session, set kadm.TopicsSet, ends map[topicPartition]kadm.ListedOffset,
) (map[topicPartition]int64, []openTransaction) {
	listed, _ := knownOffsets(ctx, s, offsetQuery{at: logEnd, committed: true}, set) // Partitions that fail are left out.
	stable, held := map[topicPartition]int64{}, kadm.TopicsSet{}
	for tp, o := range listed {
		if o.Err == nil && o.Offset < ends[tp].Offset { // the end was read first, so new records make no difference
			stable[tp] = o.Offset
			held.Add(tp.Topic, tp.Partition)
		}
	}
	scan, _ := openTransactions(ctx, s, held) // After an error, some are marked neither live nor hanging.
	for tp := range scan.unread {             // DescribeProducers needs READ, which a monitoring user may lack
		scan.open = append(scan.open, openTransaction{
			topicPartition: tp, StartOffset: stable[tp], ProducerID: -1, ProducerEpoch: -1, LastTimestamp: -1,
		})
	}
	return stable, firstOfEachPartition(scan.open)
}

func firstOfEachPartition(open []openTransaction) []openTransaction {
	slices.SortStableFunc(open, func(a, b openTransaction) int { return comparePartitions(a.topicPartition, b.topicPartition) })
	return slices.CompactFunc(open, func(a, b openTransaction) bool { return a.topicPartition == b.topicPartition })
}

// printHoldUps reports the transactions that block read_committed consumers. It omits live ones less than a second old, which
// are normal.
func printHoldUps(a *base.App, f *remote.Flags, open []openTransaction) {
	for _, h := range holdUps(open) {
		if what, wayOut := h.words(f); h.olderThan(time.Second) {
			escape.Fprintf(a.Err, "millrace: read_committed consumers of %s are held up by %s; if it does not end: %s\n",
				partitionsText(h.partitions), what, wayOut)
		}
	}
}
