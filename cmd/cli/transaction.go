package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// transactionStates are the states of a transactional id, as Apache Kafka 4.4 lists them.
const transactionStates = "Empty Ongoing PrepareCommit PrepareAbort CompleteCommit CompleteAbort Dead PrepareEpochFence"

// endingStates are the states in which a transaction is decided and its markers are being written.
const endingStates = "PrepareCommit PrepareAbort PrepareEpochFence"

func transactionCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "transaction",
		Short: "List, describe and abort transactions, and find hanging ones",
		Long: `List, describe and abort transactions, and find hanging ones. An open transaction holds up the read_committed
consumers of its partitions. It is hanging if a partition has it open and the coordinator does not.

Control characters and invalid UTF-8 in a transactional id are printed as escapes such as \x1b, and these commands
accept an id in that form.`,
		Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: list, describe, find-hanging or abort")
		},
	}
	cmd.AddCommand(transactionListCommand(a), transactionDescribeCommand(a), findHangingCommand(a), transactionAbortCommand(a))
	return cmd
}

// transactionView is a transactional id as its coordinator knows it.
type transactionView struct {
	ID            string           `json:"transactional_id"`
	State         string           `json:"state"`
	Coordinator   int32            `json:"coordinator"`
	ProducerID    int64            `json:"producer_id"`
	ProducerEpoch int16            `json:"producer_epoch"`
	TimeoutMillis int32            `json:"timeout_ms"`
	AgeMillis     *int64           `json:"age_ms"` // null unless a transaction is open or ending
	Partitions    []topicPartition `json:"partitions"`
}

func (t *transactionView) ending() bool {
	return slices.Contains(strings.Fields(endingStates), t.State)
}

func transactionViewOf(d kadm.DescribedTransaction) transactionView {
	t := transactionView{ID: escape.ID(d.TxnID), State: d.State, Coordinator: d.Coordinator, ProducerID: d.ProducerID,
		ProducerEpoch: d.ProducerEpoch, TimeoutMillis: d.TimeoutMillis, Partitions: partitionsOf(d.Topics)}
	if t.State == "Ongoing" || t.ending() {
		age := max(time.Now().UnixMilli()-d.StartTimestamp, 0)
		t.AgeMillis = &age
	}
	return t
}

// millisText formats a duration in milliseconds, or returns "-" for nil.
func millisText(millis *int64) string {
	if millis == nil {
		return "-"
	}
	d := time.Duration(*millis) * time.Millisecond
	if d >= 10*time.Second {
		d = d.Round(time.Second)
	}
	return d.String()
}

// explainTransaction adds the transactional id and, for known errors, a remedy to a broker's error.
func explainTransaction(id string, err error) error {
	id, hint := escape.Label(id), ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TransactionalIDNotFound):
		hint = "there is no such transactional id; see `millrace transaction list`"
	case strings.Contains(err.Error(), kerr.TransactionalIDAuthorizationFailed.Message): // kadm does not always wrap the code
		err = kerr.TransactionalIDAuthorizationFailed
		hint = base.RightHint
	case errors.Is(err, kerr.CoordinatorNotAvailable), errors.Is(err, kerr.NotCoordinator), errors.Is(err, kerr.CoordinatorLoadInProgress):
		hint = "the transaction coordinator is not ready; try again"
	default:
		return fmt.Errorf("transaction %s: %w", id, err)
	}
	return &remote.HintedError{Text: fmt.Sprintf("transaction %s: %s; %s", id, base.Brief(err), hint), Err: err}
}

// describeTransaction asks the coordinator about one transactional id.
func describeTransaction(ctx context.Context, s *remote.Session, id string) (transactionView, error) {
	described, err := s.DescribeTransactions(ctx, id)
	d, ok := described[id]
	err = cmp.Or(err, d.Err)
	if err == nil && !ok {
		err = errors.New("the broker did not answer for it")
	}
	return transactionViewOf(d), explainTransaction(id, err)
}

// listTransactions describes the transactional ids that pass the filters, sorted by id. A broker that does not answer may be a
// coordinator, so it is reported in a *kadm.ShardErrors, together with the other brokers' results.
func listTransactions(ctx context.Context, s *remote.Session, filters *kmsg.ListTransactionsRequest) ([]transactionView, error) {
	shards := s.Raw.RequestSharded(ctx, filters)
	silent := &kadm.ShardErrors{Name: "ListTransactions"}
	var ids []string
	for _, shard := range shards {
		err := shard.Err
		if resp, ok := shard.Resp.(*kmsg.ListTransactionsResponse); err == nil && ok {
			err = kerr.ErrorForCode(resp.ErrorCode)
			for _, t := range resp.TransactionStates {
				ids = append(ids, t.TransactionalID)
			}
		}
		if err != nil {
			silent.Errs = append(silent.Errs, kadm.ShardError{Req: shard.Req, Err: err, Broker: shard.Meta})
		}
	}
	views := []transactionView{}
	slices.Sort(ids)
	for some := range slices.Chunk(slices.Compact(ids), 1000) {
		described, err := s.DescribeTransactions(ctx, some...)
		if err != nil {
			return nil, fmt.Errorf("describe transactions: %v", err) // %v: this must not count as a partial failure.
		}
		for _, d := range described.Sorted() {
			if d.Err == nil {
				views = append(views, transactionViewOf(d))
			} else if !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // it has just expired
				return nil, explainTransaction(d.TxnID, d.Err)
			}
		}
	}
	silent.AllFailed = len(silent.Errs) == len(shards)
	if len(silent.Errs) > 0 {
		return views, silent
	}
	return views, nil
}

func transactionListCommand(a *base.App) *cobra.Command {
	var (
		flags   remote.Flags
		filters = kmsg.NewPtrListTransactionsRequest()
		older   time.Duration
		pattern string
		asJSON  bool
	)
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List transactional ids, with the age of their open transactions",
		Example: "  millrace transaction list --older-than 1m\n  millrace transaction list --state Ongoing --pattern 'billing-.*'",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := base.RefuseEmpty(cmd, "pattern"); err != nil {
				return err
			}
			if err := completeFilters(filters, pattern, older, cmd.Flags().Changed("older-than")); err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				list, err := listTransactions(ctx, adm, filters)
				if err := remote.TolerateSilent(a, err); err != nil {
					return err
				}
				// Filter again: a transaction may have ended, and the next begun, between listing and describing it.
				list = slices.DeleteFunc(list, func(t transactionView) bool {
					return filters.StateFilters != nil && !slices.Contains(filters.StateFilters, t.State) ||
						filters.DurationFilterMillis >= 0 && t.AgeMillis == nil
				})
				return printTransactions(a, list, asJSON, func(t transactionView) string { return fmt.Sprint(len(t.Partitions)) })
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringSliceVar(&filters.StateFilters, "state", nil, "list only ids in this state, such as Ongoing; repeatable")
	cmd.Flags().Int64SliceVar(&filters.ProducerIDFilters, "producer-id", nil, "list only the id that has this producer id; repeatable")
	cmd.Flags().DurationVar(&older, "older-than", 0, "list only transactions that have been open for longer than this")
	cmd.Flags().StringVar(&pattern, "pattern", "", "list only ids that this regular expression matches in full")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// completeFilters validates the filters of list, and converts them to the form that brokers expect.
func completeFilters(filters *kmsg.ListTransactionsRequest, pattern string, older time.Duration, byAge bool) error {
	if err := oneOf("state", filters.StateFilters, transactionStates); err != nil {
		return err
	}
	known := strings.Fields(transactionStates)
	for i, state := range filters.StateFilters {
		filters.StateFilters[i] = known[slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, state) })]
	}
	if _, err := regexp.Compile(pattern); err != nil {
		return base.Usagef("--pattern %q is not a regular expression such as 'billing-.*': %w", pattern, err)
	}
	if pattern != "" {
		filters.TransactionalIDPattern = &pattern
	}
	if older < 0 {
		return base.Usagef("--older-than %v must be 0 or more", older)
	}
	if byAge {
		filters.DurationFilterMillis = older.Milliseconds()
	}
	if byAge && filters.StateFilters == nil { // brokers count from the start of the last transaction, even if it has ended
		filters.StateFilters = strings.Fields("Ongoing " + endingStates)
	}
	return nil
}

func printTransactions(a *base.App, list []transactionView, asJSON bool, partitions func(transactionView) string) error {
	if asJSON {
		return a.PrintJSON(list)
	}
	return a.Table(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "TRANSACTIONAL-ID\tSTATE\tAGE\tTIMEOUT\tPRODUCER\tEPOCH\tCOORDINATOR\tPARTITIONS")
		for _, t := range list {
			timeout := int64(t.TimeoutMillis)
			escape.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\n", t.ID, t.State, millisText(t.AgeMillis), millisText(&timeout),
				t.ProducerID, t.ProducerEpoch, t.Coordinator, partitions(t))
		}
	})
}

// partitionsText formats sorted partitions as "orders:0,1 payments:2".
func partitionsText(list []topicPartition) string {
	var text strings.Builder
	for i, tp := range list {
		if i > 0 && list[i-1].Topic == tp.Topic {
			fmt.Fprintf(&text, ",%d", tp.Partition)
		} else {
			fmt.Fprintf(&text, " %s:%d", tp.Topic, tp.Partition)
		}
	}
	return base.Dash(strings.TrimSpace(text.String()))
}

func transactionDescribeCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "describe TRANSACTIONAL-ID...",
		Short: "Show the state, age, timeout and partitions of transactions",
		Args: func(cmd *cobra.Command, ids []string) error {
			if len(ids) == 0 || slices.Contains(ids, "") {
				return base.Usagef("name a transactional id: %s TRANSACTIONAL-ID...; `millrace transaction list` shows them",
					cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) (failed error) {
				list := []transactionView{}
				for _, id := range ids {
					if t, err := describeTransaction(ctx, adm, escape.ParseID(id)); err == nil {
						list = append(list, t)
					} else {
						failed = base.ErrQuiet
						base.PrintError(a.Err, err)
					}
				}
				if len(list) == 0 && !asJSON {
					return failed
				}
				partitions := func(t transactionView) string { return partitionsText(t.Partitions) }
				return cmp.Or(printTransactions(a, list, asJSON, partitions), failed)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
