package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/sleep"
)

// abortResult is the result of an abort, as --json prints it.
type abortResult struct {
	Result          string           `json:"result"`
	TransactionalID string           `json:"transactional_id,omitempty"`
	ProducerID      int64            `json:"producer_id"`
	StartOffset     *int64           `json:"start_offset,omitempty"`
	Partitions      []topicPartition `json:"partitions"`
}

func transactionAbortCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		at     topicPartition
		start  int64
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "abort [TRANSACTIONAL-ID]",
		Short: "Abort a live transaction by its id, or a hanging one in one partition",
		Long: `With a transactional id, abort its open transaction in all partitions, including its offset commits. Its producer
is fenced, and most applications then need a restart. This needs WRITE on the id.

With --topic, --partition and --start-offset, as find-hanging prints them, abort a hanging transaction in that partition.
One that the coordinator has open is refused, since it could commit without these records. This needs ALTER on the cluster.`,
		Example: "  millrace transaction abort billing-7\n  millrace transaction abort --topic orders --partition 3 --start-offset 1200",
		Args: func(cmd *cobra.Command, ids []string) error {
			given := slices.DeleteFunc([]string{"topic", "partition", "start-offset"}, func(name string) bool { return !flags.Given(name) })
			switch {
			case len(ids) > 1:
				return base.Usagef("%s takes one transactional id, not %q as well", cmd.CommandPath(), ids[1])
			case len(ids) == 1 && len(given) > 0:
				return base.Usagef("a transactional id and --%s are two ways to name a transaction: give one", given[0])
			case len(ids) == 1 && ids[0] != "":
				return nil
			case len(given) < 3:
				return base.Usagef("name a transactional id, or give --topic, " +
					"--partition and --start-offset as `millrace transaction find-hanging` prints them")
			}
			return errors.Join(base.RefuseEmpty(cmd, "topic"), checkPartitions([]int32{at.Partition}))
		},
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) (err error) {
				var r abortResult
				if len(ids) == 1 {
					r, err = abortLive(ctx, adm, escape.ParseID(ids[0]))
				} else {
					r, err = abortHanging(ctx, adm, &flags, at, start)
				}
				switch {
				case err != nil:
					return err
				case asJSON:
					return a.PrintJSON(r)
				case r.StartOffset != nil:
					_, err = fmt.Fprintf(a.Out, "aborted the transaction of producer %d in %s from offset %d\n",
						r.ProducerID, escape.Line(partitionsText(r.Partitions)), start)
				default:
					_, err = fmt.Fprintf(a.Out, "aborted transaction %s in %s, and fenced its producer\n",
						escape.Line(r.TransactionalID), base.Count(int64(len(r.Partitions)), "partition"))
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().StringVarP(&at.Topic, "topic", "t", "", "topic of a hanging transaction")
	cmd.Flags().Int32VarP(&at.Partition, "partition", "p", 0, "partition of the hanging transaction")
	cmd.Flags().Int64Var(&start, "start-offset", 0, "first offset of the hanging transaction")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// abortLive aborts a transaction by taking over its transactional id, as a new producer would. It describes the id first,
// because taking over an unknown id would create it.
func abortLive(ctx context.Context, adm *remote.Session, id string) (abortResult, error) {
	t, err := describeTransaction(ctx, adm, id)
	switch {
	case err != nil:
		return abortResult{}, err
	case t.ending():
		return abortResult{}, explainTransaction(id, fmt.Errorf("it is already decided (%s), and ends when %s accept writes; "+
			"`millrace cluster status` shows which do not", t.State, partitionsText(t.Partitions)))
	case t.State != "Ongoing":
		return abortResult{}, explainTransaction(id, fmt.Errorf("nothing is open (%s); "+
			"if consumers are still held up, run `millrace transaction find-hanging`", t.State))
	}
	// The first request names the epoch, so that it cannot abort a later transaction (KIP-890), but it lets the producer
	// continue. The second names none, which fences the producer.
	err = initProducer(ctx, adm, id, t.TimeoutMillis, t.ProducerID, t.ProducerEpoch)
	if err == nil {
		err = initProducer(ctx, adm, id, t.TimeoutMillis, -1, -1)
	}
	switch {
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		err = errors.New("it has ended meanwhile, and nothing was changed")
	case errors.Is(err, kerr.ConcurrentTransactions):
		err = fmt.Errorf("its end is decided, and waits until %s accept writes; `millrace cluster status` shows which do not",
			partitionsText(t.Partitions))
	}
	result := abortResult{Result: "aborted", TransactionalID: t.ID, ProducerID: t.ProducerID, Partitions: t.Partitions}
	return result, explainTransaction(id, err)
}

// initProducer sends InitProducerId, and retries until the timeout while markers are being written.
func initProducer(ctx context.Context, s *remote.Session, id string, timeoutMillis int32, producerID int64, epoch int16) error {
	for began := time.Now(); ; {
		req := &kmsg.InitProducerIDRequest{
			TransactionalID: &id, TransactionTimeoutMillis: timeoutMillis, ProducerID: producerID, ProducerEpoch: epoch,
		}
		resp, err := req.RequestWith(ctx, s.Raw)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) || time.Since(began) > s.Timeout || !sleep.For(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// abortHanging writes an abort marker to one partition.
func abortHanging(ctx context.Context, adm *remote.Session, flags *remote.Flags, at topicPartition, start int64) (r abortResult, _ error) {
	set, err := topicPartitions(ctx, adm, []string{at.Topic}, []int32{at.Partition})
	if err != nil {
		return r, err
	}
	scan, err := openTransactions(ctx, adm, set)
	if err = errors.Join(err, scan.fault()); err != nil {
		return r, err
	}
	name := partitionsText([]topicPartition{at})
	i := slices.IndexFunc(scan.open, func(o openTransaction) bool { return o.StartOffset == start })
	switch {
	case len(scan.open) == 0:
		return r, fmt.Errorf("%s has no open transaction", name)
	case i < 0:
		return r, fmt.Errorf("no open transaction starts at offset %d of %s; the oldest starts at %d",
			start, name, scan.open[0].StartOffset)
	}
	o := scan.open[i]
	if !o.Hanging {
		what, wayOut := (&holdUp{openTransaction: o}).words(flags)
		return r, fmt.Errorf("offset %d of %s starts %s: it is not hanging, "+
			"and ending it in one partition would break its atomicity; use `%s`", start, name, what, wayOut)
	}
	req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, CoordinatorEpoch: max(o.coordinatorEpoch, 0),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: at.Topic, Partitions: []int32{at.Partition}}}}}}
	err = errors.New("the broker did not answer for it")
	remote.RequestEach(ctx, adm, map[int32]kmsg.Request{o.leader: req}, func(_ int32, resp kmsg.Response, failed error) {
		if failed != nil {
			err = failed
			return
		}
		for _, m := range resp.(*kmsg.WriteTxnMarkersResponse).Markers {
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					err = kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
	})
	if err != nil {
		return r, remote.Explain(at.Topic, fmt.Errorf("partition %d: %w", at.Partition, err))
	}
	return abortResult{Result: "aborted", ProducerID: o.ProducerID, StartOffset: &start, Partitions: []topicPartition{at}}, nil
}
